name: release
on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"] # Go takes only tags with three numbers

permissions:
  contents: write
  id-token: write # signs the attestation
  attestations: write

jobs:
  release:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      # orch cluster create looks for the release of its own version.
      - name: Compare the tag with the program's version
        run: grep -xF "const release = \"${GITHUB_REF_NAME#v}\"" cmd/orch/version.go
      - run: make vulnerabilities
      - run: make dist RELEASE_REPOSITORY="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - name: Give the files names that GitHub keeps
        working-directory: dist
        run: |
          for file in *+*; do mv "$file" "${file//+/.}"; done
          sed -i 's/+/./g' SHA256SUMS
      - name: Attest that this workflow has built the files
        uses: actions/attest-build-provenance@v3
        with:
          subject-path: dist/*
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "orch ${GITHUB_REF_NAME#v}" dist/*
      - name: Check the uploaded files
        run: |
          gh release download "$GITHUB_REF_NAME" --dir uploaded
          cd uploaded
          sha256sum --check SHA256SUMS
      - run: gh release edit "$GITHUB_REF_NAME" --draft=false
