name: vulnerabilities
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "43 5 * * *" # a vulnerability can become known without a change of the code
  workflow_dispatch:

permissions:
  contents: read

jobs:
  govulncheck:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - run: make vulnerabilities
