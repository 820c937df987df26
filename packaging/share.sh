#!/bin/sh
# Writes man pages, shell completions and the files for Prometheus and Grafana, as /usr/share has them:
#
#   packaging/share.sh PATH-OF-ORCH DIRECTORY
set -eu
orch=$1 share=$2

mkdir -p "$share/man/man1" "$share/bash-completion/completions" "$share/zsh/site-functions" "$share/fish/vendor_completions.d"
"$orch" man "$share/man/man1"
gzip -9nf "$share"/man/man1/orch*.1
"$orch" completion bash >"$share/bash-completion/completions/orch"
"$orch" completion zsh >"$share/zsh/site-functions/_orch"
"$orch" completion fish >"$share/fish/vendor_completions.d/orch.fish"
mkdir -p "$share/orch"
cp -r "$(dirname "$0")/prometheus" "$(dirname "$0")/grafana" "$share/orch/"
