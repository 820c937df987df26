# The .deb and the .rpm. packaging/dist.sh sets the variables. So does orch when it builds
# a package in a clone, and it leaves out the lines with dist/share.
name: orch
version: ${PACKAGE_VERSION}
version_schema: none
arch: ${ARCH}
section: admin
maintainer: orch <https://github.com/orch-dev/orch>
homepage: https://github.com/orch-dev/orch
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
