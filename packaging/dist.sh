#!/bin/sh
# Packs the programs that `make dist` has built, one in each dist/SYSTEM-ARCH, and writes SHA256SUMS.
#
# The version is that of bin/orch. NFPM is the command that runs nfpm. RELEASE_REPOSITORY is the
# URL at which the files will be published, or empty.
set -eu
cd "$(dirname "$0")/.."

# The program's version is RELEASE+COMMIT. Package managers compare versions, so the commit's date
# goes between the two.
version=$(bin/orch version)
version=${version##* }
date=$(TZ=UTC git log -1 --format=%cd --date=format-local:%Y%m%d%H%M%S 2>/dev/null || date -u +%Y%m%d%H%M%S)
PACKAGE_VERSION=${version%%+*}+$date
case $version in
*+*) PACKAGE_VERSION=$PACKAGE_VERSION.$(echo "${version#*+}" | tr - .) ;;
esac
export PACKAGE_VERSION ARCH

SOURCE_DATE_EPOCH=$(git log -1 --format=%ct 2>/dev/null || date +%s) packaging/share.sh bin/orch dist/share
# The packages take the alert rules from share.sh, which has set their links.
sed 's,src: packaging/prometheus/,src: dist/share/orch/prometheus/,' packaging/nfpm.yaml >dist/nfpm.yaml
for built in dist/*-*/; do
	target=$(basename "$built")
	ARCH=${target#*-}
	name=orch-$PACKAGE_VERSION-$target
	mkdir "dist/$name"
	cp "$built"orch* LICENSE "dist/$name/"
	case $target in
	linux-*)
		for format in deb rpm; do
			PROGRAM=${built}orch $NFPM package --config dist/nfpm.yaml --packager "$format" --target dist/
		done
		cp -r dist/share packaging/install.sh packaging/uninstall.sh packaging/orch.service packaging/orch.default packaging/needrestart.conf \
			packaging/networkd.network packaging/networkmanager.conf packaging/orch-vpn.target packaging/vpn.conf "dist/$name/"
		;;
	darwin-*) cp -r dist/share "dist/$name/" ;;
	windows-*)
		mkdir "dist/$name/share"
		cp -r dist/share/doc "dist/$name/share/"
		;;
	esac
	case $target in
	windows-*) (cd dist && zip -qr "$name.zip" "$name") ;;
	*) tar -C dist --owner=0 --group=0 -czf "dist/$name.tar.gz" "$name" ;;
	esac
	rm -r "dist/$name" "$built"
done
rm -r dist/share dist/nfpm.yaml
(cd dist && sha256sum orch* >SHA256SUMS)
