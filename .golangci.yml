# .ci/jobs/lint applies govet, staticcheck and unused to changed packages, and the other linters to changed lines (CONTRIBUTING.md).
version: "2"

run:
  timeout: 60m
  build-tags: [ci, release]
  allow-parallel-runners: true

linters:
  default: none
  enable: [bodyclose, errcheck, errorlint, gosec, govet, lll, staticcheck, unused]
  settings:
    staticcheck:
      # ST1005 (error strings) is off: compatibility fixes many texts with capitals and full stops. QF has refactorings for editors.
      checks: [all, -ST1005, -ST1003, -QF*]
    lll:
      line-length: 140
    errorlint:
      errorf: false # %v is how an error is kept from callers that test its kind
    gosec:
      excludes:
        - G104 # errcheck reports unchecked errors
        - G115 # every conversion between integer types
        - G204 # a command with variable arguments: checks, watches and proxies run what they are configured to
        - G304 # a file with a variable path: flags and settings name files
        - G702 # these three report the same for values from flags and the environment
        - G703
        - G704
      config:
        G301: "0755"
        G302: "0644"
        G306: "0644"
  exclusions:
    presets:
      - std-error-handling # Close, Flush, os.Remove and printing
    rules:
      - path: (_test\.go$|^test/|test/[^/]*\.go$) # tests, and packages that support them
        linters: [bodyclose, gosec]
      - path: _test\.go$
        linters: [errcheck]
      - source: 'https?://\S{60,}'
        linters: [lll]

issues:
  max-issues-per-linter: 0
  uniq-by-line: false
  max-same-issues: 0
