version: "2"

run:
  timeout: 60m # CI runs it at the lowest priority
  build-tags: [acceptance, chaos]

linters:
  default: none
  enable:
    - copyloopvar
    - depguard
    - errcheck
    - errorlint
    - exhaustive
    - forbidigo
    - gochecksumtype
    - govet
    - ineffassign
    - nolintlint
    - revive
    - sloglint
    - staticcheck
    - unparam
    - unused
    - usetesting
  settings:
    depguard:
      rules:
        # The pure packages decide; test/arch holds the same list as a test.
        pure:
          list-mode: lax
          files:
            - "!$test"
            - "**/internal/basics/member/*.go"
            - "**/internal/cluster/phi/*.go"
            - "**/internal/cluster/gossip/*.go"
            - "**/internal/cluster/membership/*.go"
            - "**/internal/storage/lease/*.go"
            - "**/sbr/*.go"
            - "**/placement/*.go"
            - "**/shard/internal/protocol/*.go"
            - "**/shard/internal/coordinator/*.go"
            - "**/shard/internal/region/*.go"
            - "**/shard/internal/ring/*.go"
            - "**/shard/internal/handoff/*.go"
          deny:
            - { pkg: context$, desc: a pure package does not wait }
            - { pkg: crypto/rand, desc: take the source of randomness as an argument }
            - { pkg: log, desc: return an event and let the shell log it }
            - { pkg: math/rand$, desc: take a *rand.Rand of math/rand/v2 as an argument }
            - { pkg: net$, desc: return packets and let the shell send them }
            - { pkg: net/http, desc: return packets and let the shell send them }
            - { pkg: os, desc: a pure package does no I/O }
            - { pkg: sync, desc: one goroutine owns a core }
            - { pkg: unsafe, desc: a pure package needs no tricks }
        current:
          list-mode: lax
          files: ["!**/examples/**"]
          deny:
            - { pkg: log$, desc: use log/slog }
            - { pkg: math/rand$, desc: use math/rand/v2 }
    exhaustive:
      default-signifies-exhaustive: true
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^time\.(After|AfterFunc|NewTicker|NewTimer|Now|Since|Sleep|Tick|Until)$
          msg: a pure package takes the time as an argument
        - pattern: ^rand\.(Float32|Float64|Int|Int32|Int32N|Int64|Int64N|IntN|N|Perm|Shuffle|Uint|Uint32|Uint32N|Uint64|Uint64N|UintN)$
          pkg: ^math/rand/v2$
          msg: a pure package takes the source of randomness as an argument
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: dot-imports
        - name: early-return
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: exported
          arguments: [disableStutteringCheck]
        - name: file-length-limit
          arguments: [{ max: 500 }]
        - name: function-length
          arguments: [0, 60]
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: superfluous-else
        - name: unexported-return
        - name: unreachable-code
        - name: use-any
        - name: var-declaration
        - name: var-naming
    sloglint:
      no-global: all
      no-mixed-args: true
      static-msg: true
    staticcheck:
      checks:
        - all
        - -QF1008 # m.ID.Compare says more than m.Compare
        - -ST1000 # revive and test/arch look at package comments
        - -ST1020 # and at those of exported names
        - -ST1021
        - -ST1022
  exclusions:
    presets:
      - std-error-handling # Close, Flush, Fprint and the like, where nothing can be done
    rules:
      - linters: [forbidigo]
        path-except: ^(internal/(basics/member|cluster/(gossip|membership|phi)|storage/lease)|placement|sbr|shard/internal/(coordinator|handoff|protocol|region|ring))/
      - linters: [forbidigo]
        path: _test\.go$
      # In a group of declarations a comment may say it without the name.
      - linters: [revive]
        text: ^exported. comment on exported .* should be of the form
      # A table is as long as its cases.
      - linters: [revive]
        path: _test\.go$
        text: ^(function-length|file-length-limit|exported):?

formatters:
  enable:
    - gci
    - gofumpt
  settings:
    gci:
      sections:
        - standard
        - default
        - prefix(github.com/troupe-go/troupe)
    gofumpt:
      extra-rules: false

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
