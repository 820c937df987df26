# The .deb and the .rpm. packaging/dist.sh sets the variables. So does orch when it builds
# a package in a clone, and it leaves out the lines with dist/share.
name: orch
version: ${PACKAGE_VERSION}
version_schema: none
arch: ${ARCH}
section: admin
maintainer: The orch authors
homepage: ${RELEASE_REPOSITORY}
license: Apache-2.0 AND (GPL-2.0-only OR BSD-2-Clause)
description: |
  Runs compose files on a cluster of Linux machines.
  One program beside a Docker Engine on each machine. Published ports answer on
  every node, and nodes that fail are replaced.

# On Windows, all files seem writable for everybody, and none executable.
umask: 0o022
contents:
  - {src: "${PROGRAM}", dst: /usr/bin/orch, expand: true, file_info: {mode: 0o755}}
  - {src: packaging/orch.service, dst: /usr/lib/systemd/system/orch.service}
  - {src: packaging/networkd.network, dst: /usr/lib/systemd/network/00-orch.network}
  - {src: packaging/networkmanager.conf, dst: /usr/lib/NetworkManager/conf.d/orch.conf}
  - {src: packaging/orch-vpn.target, dst: /usr/lib/systemd/system/orch-vpn.target}
  # install.sh has the same VPNs.
  - {src: packaging/vpn.conf, dst: /usr/lib/systemd/system/wg-quick@.service.d/orch.conf}
  - {src: packaging/vpn.conf, dst: /usr/lib/systemd/system/openvpn@.service.d/orch.conf}
  - {src: packaging/vpn.conf, dst: /usr/lib/systemd/system/openvpn-client@.service.d/orch.conf}
  - {src: packaging/vpn.conf, dst: /usr/lib/systemd/system/openvpn-server@.service.d/orch.conf}
  - {src: packaging/vpn.conf, dst: /usr/lib/systemd/system/nebula@.service.d/orch.conf}
  - {src: packaging/vpn.conf, dst: /usr/lib/systemd/system/netbird@.service.d/orch.conf}
  - {src: packaging/vpn.conf, dst: /usr/lib/systemd/system/tinc@.service.d/orch.conf}
  - {src: packaging/dhcpcd.hook, dst: /usr/lib/dhcpcd/dhcpcd-hooks/00-orch, packager: deb}
  - {src: packaging/orch.default, dst: /etc/default/orch, type: config|noreplace}
  - {src: packaging/needrestart.conf, dst: /etc/needrestart/conf.d/orch.conf, type: config|noreplace, packager: deb}
  - {src: dist/share/man/man1/*.gz, dst: /usr/share/man/man1/}
  - {src: dist/share/bash-completion/completions/orch, dst: /usr/share/bash-completion/completions/orch}
  - {src: dist/share/zsh/site-functions/_orch, dst: /usr/share/zsh/vendor-completions/_orch, packager: deb}
  - {src: dist/share/zsh/site-functions/_orch, dst: /usr/share/zsh/site-functions/_orch, packager: rpm}
  - {src: dist/share/fish/vendor_completions.d/orch.fish, dst: /usr/share/fish/vendor_completions.d/orch.fish}
  - {src: packaging/prometheus/*.yml, dst: /usr/share/orch/prometheus/}
  - {src: packaging/grafana/orch.json, dst: /usr/share/orch/grafana/orch.json}
  - {src: LICENSE, dst: /usr/share/doc/orch/copyright, packager: deb}
  - {src: LICENSE, dst: /usr/share/licenses/orch/LICENSE, packager: rpm}
  # The manual and the files that it links to, in the layout of the source. share.sh and the archive of a clone read
  # these lines too: each has a src, then a dst in /usr/share/doc/orch, and no packager. The lines name kinds of
  # files, because a clone may also hold its user's settings and secrets.
  - {src: README.md, dst: /usr/share/doc/orch/README.md}
  - {src: CHANGELOG.md, dst: /usr/share/doc/orch/CHANGELOG.md}
  - {src: CONTRIBUTING.md, dst: /usr/share/doc/orch/CONTRIBUTING.md}
  - {src: LICENSE, dst: /usr/share/doc/orch/LICENSE}
  - {src: docs/*.md, dst: /usr/share/doc/orch/docs/}
  - {src: docs/*.svg, dst: /usr/share/doc/orch/docs/}
  - {src: docs/guides/*.md, dst: /usr/share/doc/orch/docs/guides/}
  - {src: docs/guides/*.png, dst: /usr/share/doc/orch/docs/guides/}
  - {src: docs/maintainers/*.md, dst: /usr/share/doc/orch/docs/maintainers/}
  - {src: docs/reference/*.md, dst: /usr/share/doc/orch/docs/reference/}
  - {src: examples/address-hooks/*.sh, dst: /usr/share/doc/orch/examples/address-hooks/, file_info: {mode: 0o755}}
  - {src: examples/address-hooks/Dockerfile, dst: /usr/share/doc/orch/examples/address-hooks/Dockerfile}
  - {src: examples/address-hooks/compose.yaml, dst: /usr/share/doc/orch/examples/address-hooks/compose.yaml}
  - {src: examples/shop/*.js, dst: /usr/share/doc/orch/examples/shop/}
  - {src: examples/shop/ci.sh, dst: /usr/share/doc/orch/examples/shop/ci.sh, file_info: {mode: 0o755}}
  - {src: examples/shop/.dockerignore, dst: /usr/share/doc/orch/examples/shop/.dockerignore}
  - {src: examples/shop/Dockerfile, dst: /usr/share/doc/orch/examples/shop/Dockerfile}
  - {src: examples/shop/README.md, dst: /usr/share/doc/orch/examples/shop/README.md}
  - {src: examples/shop/compose.production.yaml, dst: /usr/share/doc/orch/examples/shop/compose.production.yaml}
  - {src: examples/shop/compose.staging.yaml, dst: /usr/share/doc/orch/examples/shop/compose.staging.yaml}
  - {src: examples/shop/compose.yaml, dst: /usr/share/doc/orch/examples/shop/compose.yaml}
  - {src: examples/shop/package-lock.json, dst: /usr/share/doc/orch/examples/shop/package-lock.json}
  - {src: examples/shop/package.json, dst: /usr/share/doc/orch/examples/shop/package.json}
  - {src: examples/shop/page.html, dst: /usr/share/doc/orch/examples/shop/page.html}
  - {src: packaging/prometheus/*.yml, dst: /usr/share/doc/orch/packaging/prometheus/}
  - {src: packaging/grafana/orch.json, dst: /usr/share/doc/orch/packaging/grafana/orch.json}
  # rpm removes only the directories that a package lists.
  - {dst: /usr/lib/systemd/system/wg-quick@.service.d, type: dir, packager: rpm}
  - {dst: /usr/lib/systemd/system/openvpn@.service.d, type: dir, packager: rpm}
  - {dst: /usr/lib/systemd/system/openvpn-client@.service.d, type: dir, packager: rpm}
  - {dst: /usr/lib/systemd/system/openvpn-server@.service.d, type: dir, packager: rpm}
  - {dst: /usr/lib/systemd/system/nebula@.service.d, type: dir, packager: rpm}
  - {dst: /usr/lib/systemd/system/netbird@.service.d, type: dir, packager: rpm}
  - {dst: /usr/lib/systemd/system/tinc@.service.d, type: dir, packager: rpm}
  - {dst: /usr/share/doc/orch, type: dir, packager: rpm}
  - {dst: /usr/share/doc/orch/docs, type: dir, packager: rpm}
  - {dst: /usr/share/doc/orch/docs/guides, type: dir, packager: rpm}
  - {dst: /usr/share/doc/orch/docs/maintainers, type: dir, packager: rpm}
  - {dst: /usr/share/doc/orch/docs/reference, type: dir, packager: rpm}
  - {dst: /usr/share/doc/orch/examples, type: dir, packager: rpm}
  - {dst: /usr/share/doc/orch/examples/address-hooks, type: dir, packager: rpm}
  - {dst: /usr/share/doc/orch/examples/shop, type: dir, packager: rpm}
  - {dst: /usr/share/doc/orch/packaging, type: dir, packager: rpm}
  - {dst: /usr/share/doc/orch/packaging/grafana, type: dir, packager: rpm}
  - {dst: /usr/share/doc/orch/packaging/prometheus, type: dir, packager: rpm}

scripts:
  postinstall: packaging/postinstall.sh
  preremove: packaging/preremove.sh
  postremove: packaging/postremove.sh

# Recommended only: an engine may have been installed without a package. Backups need restic, and
# ssh for SFTP. Moves of volumes need rsync. Mirrored volumes need the suggested packages, and Linux 6.1.
# qemu-storage-daemon is in qemu-system-common up to Debian 12 and Ubuntu 22.04, and later in qemu-utils.
overrides:
  deb:
    recommends: [docker.io | docker-ce | moby-engine, restic, rsync, openssh-client]
    suggests: [qemu-utils, qemu-system-common, libnbd-bin, xfsprogs]
  rpm:
    recommends: [(docker-ce or moby-engine), restic, rsync, openssh-clients]
    suggests: [qemu-img, nbdfuse, xfsprogs]
