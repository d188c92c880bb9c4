package leave

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// address is a host in lower case, and a port. In a setting, either can be missing.
type address struct {
	host string
	port int
}

func (a address) String() string { return fmt.Sprintf("%s:%d", a.host, a.port) }

func foldHost(host string) string { return strings.TrimSuffix(strings.ToLower(host), ".") }

func (a address) isLoopback() bool {
	return a.host == "localhost" || a.host == "[::1]" || strings.HasPrefix(a.host, "127.")
}

func (a address) isWildcard() bool {
	return slices.Contains([]string{"0.0.0.0", "[::]", "*", "+"}, a.host)
}

// mayBePublic reports whether a DNS server other than Cloud Map is likely to resolve the host.
func (a address) mayBePublic() bool {
	private := strings.HasSuffix(a.host, ".local") || strings.HasSuffix(a.host, ".consul")
	return strings.Contains(a.host, ".") && !private && !a.isLoopback()
}

// word is a part of a setting that could be an address. Only one with both a host and a port is likely to be one.
type word struct {
	address
	setting string // such as "API_URL of app"
	inURL   bool
}

func (w word) isComplete() bool { return w.host != "" && w.port != 0 }

// canMean reports whether the word is an address, or its host alone.
func (w word) canMean(a address) bool { return w.host == a.host && (w.port == 0 || w.port == a.port) }

// wordPattern finds addresses in text of any format, such as a shell command or JSON. Its groups are scheme, host and port. It consumes
// credentials and paths, so that these do not count as hosts.
var wordPattern = regexp.MustCompile(`(?:(\w+):///?(?:[^\s/@"]*@)?)?(\[[\da-f:]+\]|[\w.*+-]+|)(?::(\d+)\b)?(?:/[^\s",;]*)?`)

func parseWords(setting, value string) (words []word) {
	if value == "::" || value == "::1" {
		value = "[" + value + "]"
	}
	for _, match := range wordPattern.FindAllStringSubmatch(strings.ToLower(value), -1) {
		scheme, host := match[1], foldHost(match[2])
		port, _ := strconv.Atoi(match[3])
		number, err := strconv.Atoi(host)
		switch {
		case host == "" && port == 0:
			continue
		case err == nil:
			host, port = "", number
		case host == "":
			host = "0.0.0.0"
		case port == 0:
			port = map[string]int{"http": 80, "https": 443}[scheme]
		}
		words = append(words, word{address: address{host, port}, setting: setting, inURL: scheme != ""})
	}
	return words
}

// wordsOf returns the words in the variables and the commands of a task definition.
func wordsOf(definition object) (words []word) {
	for _, c := range objects(definition, "containerDefinitions") {
		values := map[string]string{}
		for _, variable := range objects(c, "environment") {
			values[fmt.Sprint(variable["name"])] = fmt.Sprint(variable["value"])
		}
		for _, key := range []string{"entryPoint", "command"} {
			arguments, _ := c[key].([]any)
			values[key] = fmt.Sprintln(arguments...)
		}
		for _, name := range slices.Sorted(maps.Keys(values)) {
			words = append(words, parseWords(fmt.Sprint(name, " of ", c["name"]), values[name])...)
		}
	}
	return words
}

// settings is what task definitions show of an application's addresses, in the mesh and after the exit.
type settings struct {
	before, after, added, removed []word
	hiddenChange                  bool // an image, a secret or an environment file is another one
}

func compareSettings(before, after object) settings {
	s := settings{before: wordsOf(before), after: wordsOf(after)}
	s.added = filter(s.after, func(w word) bool { return !slices.Contains(s.before, w) })
	s.removed = filter(s.before, func(w word) bool { return !slices.Contains(s.after, w) })
	s.hiddenChange = !reflect.DeepEqual(hiddenSettings(before), hiddenSettings(after))
	return s
}

func hiddenSettings(definition object) map[string][]any {
	hidden := map[string][]any{}
	for _, c := range objects(definition, "containerDefinitions") {
		hidden[fmt.Sprint(c["name"])] = []any{c["image"], objects(c, "secrets"), objects(c, "environmentFiles")}
	}
	return hidden
}

// replacements returns the words that the setting of a word has gained.
func (s settings) replacements(old word) []word {
	return filter(s.added, func(w word) bool { return w.setting == old.setting })
}

// where returns the settings of some words, for a message.
func where(words []word) string {
	if len(words) == 0 {
		return "the file does not show where"
	}
	var names []string
	for _, w := range words {
		names = append(names, w.setting)
	}
	return "in " + strings.Join(slices.Compact(names), ", ")
}
