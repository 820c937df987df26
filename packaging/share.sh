#!/bin/sh
# Writes the manual, man pages, shell completions and the files for Prometheus and Grafana, as /usr/share has them:
#
#   packaging/share.sh PATH-OF-ORCH DIRECTORY
#
# If RELEASE_REPOSITORY is set, the alerts link to the manual in that repository.
set -eu
orch=$1 share=$2
here=$(cd "$(dirname "$0")" && pwd)

# copy_manual copies the files that nfpm.yaml puts into /usr/share/doc/orch, from a directory with the layout of the source.
copy_manual() {
	patterns=$(sed -n '/packager:/d; s|.*{src: \([^,]*\), dst: /usr/share/doc/orch/.*|\1|p' "$here/nfpm.yaml")
	# shellcheck disable=SC2086 # the shell expands the patterns
	files=$(cd "$1" && printf '%s\n' $patterns)
	echo "$files" | while read -r file; do
		copy=$share/doc/orch/$file
		mkdir -p "${copy%/*}"
		cp "$1/$file" "$copy"
		case $file in *.sh) chmod 755 "$copy" ;; esac
	done
	chmod -R u=rwX,go=rX "$share/doc/orch"
}

mkdir -p "$share/man/man1" "$share/bash-completion/completions" "$share/zsh/site-functions" "$share/fish/vendor_completions.d"
"$orch" man "$share/man/man1"
gzip -9nf "$share"/man/man1/orch*.1
"$orch" completion bash >"$share/bash-completion/completions/orch"
"$orch" completion zsh >"$share/zsh/site-functions/_orch"
"$orch" completion fish >"$share/fish/vendor_completions.d/orch.fish"
mkdir -p "$share/orch"
cp -r "$here/prometheus" "$here/grafana" "$share/orch/"

# An archive that orch builds in a clone has the directory manual, unless that orch is older than the clone.
if [ -d "$here/manual" ]; then
	copy_manual "$here/manual"
elif [ "${here##*/}" = packaging ]; then
	copy_manual "$here/.."
fi

if [ -n "${RELEASE_REPOSITORY:-}" ]; then
	for rules in "$share/orch/prometheus/orch-rules.yml" "$share/doc/orch/packaging/prometheus/orch-rules.yml"; do
		sed "s|runbook_url: .*/blob/main/|runbook_url: $RELEASE_REPOSITORY/blob/main/|" "$here/prometheus/orch-rules.yml" >"$rules"
	done
fi
