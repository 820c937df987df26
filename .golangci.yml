# Run by `make check`. The set is small, so that what it says is worth reading.
version: "2"
run:
  timeout: 30m # with an empty cache it compiles everything first
linters:
  default: standard # errcheck, govet, ineffassign, staticcheck, unused
  enable:
    - bodyclose
    - errorlint
    - misspell
    - nolintlint
    - unconvert
  settings:
    errcheck:
      # What is printed for a person, or tidied up on the way out, has no error
      # that anybody could act on.
      exclude-functions:
        - os.Remove
        - os.RemoveAll
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    errorlint:
      errorf: false # a cause may be told without being part of the contract
    nolintlint:
      require-explanation: true
      require-specific: true
    staticcheck:
      checks:
        - all
        - -ST1000 # package comments: tests/deps looks for them, once per package
        - -ST1003 # names that follow the kernel's headers
        - -ST1020 # -22: comments say why; they need not begin with the name
        - -ST1021
        - -ST1022
        - -QF* # other ways to write the same
  exclusions:
    generated: lax
    rules:
      - linters: [errcheck]
        text: 'Close` is not checked' # after reading, or after another error
      # A test that sets something up says so by what it then asserts.
      - path: _test\.go
        linters: [errcheck, errorlint, bodyclose, misspell]
formatters:
  enable:
    - gofmt
