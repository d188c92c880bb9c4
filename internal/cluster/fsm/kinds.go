package fsm

import (
	"fmt"
	"reflect"
)

// commands maps numbers in the log to commands. A number is never changed or reused; a command with a new meaning gets
// a new number. New numbers are consecutive, see FormatVersion.
type commands map[uint64]Command

var (
	kinds    = commands{}
	kindOf   = map[reflect.Type]uint64{}
	reserved = map[uint64]string{} // all reserved numbers, with a description of their use
)

// extensions has the numbers that extend an existing command or row instead of naming a command.
var extensions = map[uint64]string{
	112: "rejection of catalog writes whose target changed owner after the ACL check",
	115: "auth methods other than aws-iam, and aws-iam with web identity tokens",
	116: "service-router",
	117: "service-splitter",
	118: "service-resolver",
	120: "terminating-gateway",
	121: "jwt-provider",
	122: "ingress-gateway",
	123: "api-gateway",
	124: "http-route",
	125: "tcp-route",
	126: "inline-certificate",
	127: "file-system-certificate",
	128: "jwt-providers with secret keys",
	129: "instances with several ports",
	132: "fields that store API values in the client's original spelling",
	137: "service-defaults with PrioritizeByLocality",
	138: "sameness-group",
	139: "names of tokens",
	141: "PrioritizeByLocality with the mode proportional",
	145: "host names in proxy-defaults (Names), and named service ports",
	146: "the mode enforce, stored and cleared whatever a wildcard has",
	148: "a sameness group that replaces another in one transaction",
	149: "service-resolver with SlowStart",
	150: "aws-iam auth methods with TaskRoles",
	151: "names with Fallback, and service-defaults with LocalSource",
	155: "envelopes in snapshots",
	156: "a JWT requirement that outlasts the sources of its entry",
	162: "codes for the reasons of verdicts",
	163: "service-alarm",
}

func init() {
	for number, what := range extensions {
		reserve(number, what)
	}
}

// register adds the commands of a resource. Call it only in the file that declares these commands.
func register(of commands) {
	for kind, c := range of {
		reserve(kind, fmt.Sprintf("%T", c))
		kinds[kind], kindOf[reflect.TypeOf(c)] = c, kind
	}
}

// reserve assigns a number to a command or an extension.
func reserve(number uint64, what string) {
	if other := reserved[number]; other != "" {
		panic(fmt.Sprintf("the format version %d is assigned to both %q and %q: each needs its own", number, other, what))
	}
	reserved[number] = what
}

// newCommand returns a pointer to an empty command of the given kind.
func newCommand(kind uint64) (reflect.Value, error) {
	c, ok := kinds[kind]
	if !ok {
		return reflect.Value{}, fmt.Errorf("unknown command kind %d in format %d: a newer Lictor release wrote this Raft log entry; "+
			"upgrade this server to that release", kind, entryVersion)
	}
	return reflect.New(reflect.TypeOf(c)), nil
}
