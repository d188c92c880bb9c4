# .ci/jobs/lint applies this to new and changed lines only (CONTRIBUTING.md).
version: "2"

run:
  timeout: 30m
  allow-parallel-runners: true

linters:
  default: none
  enable: [bodyclose, errcheck, errorlint, gosec, lll]
  settings:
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
  max-same-issues: 0
