// Package bpf holds the data plane's eBPF programs and their generated
// bindings. It has no logic: pkg/net/dataplane loads the programs and fills the
// maps. The comment at the top of orch.c describes the paths of packets and
// lists the maps.
package bpf

//go:generate go tool bpf2go -target bpfel -go-package bpf -type endpoint_flags -type member_flags -type entrance_flags -type frontend_flags -type backend_flags -type seen -type list_kind -type addr6 -cc clang -cflags "-O2 -g -Wall -Wextra -Werror -Wno-unused-parameter -I/usr/include/x86_64-linux-gnu -I/usr/include/aarch64-linux-gnu" Orch orch.c
