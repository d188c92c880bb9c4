package command

import (
	"cmp"
	"flag"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/strict"
)

// synonyms are the words that this and other programs have for the same command.
var synonyms = [][]string{
	{"list", "ls"},
	{"read", "get", "show", "describe", "inspect"},
	{"create", "write", "put", "register", "add", "set", "apply", "new"},
	{"update", "write", "put", "edit"},
	{"delete", "deregister", "rm", "remove", "del", "destroy", "revoke"},
	{"save", "backup", "create"},
}

// flagSynonyms maps the flags of programs such as terraform, kubectl and aws to ours.
var flagSynonyms = map[string]string{
	"json": "-format=json", "o": "-format=json", "output": "-format=json",
	"n": "-namespace", "ns": "-namespace", "dc": "-datacenter",
	"dry-run": "-plan", "plan": "-dry-run", "auto-approve": "-yes", "y": "-yes",
	"r": "-recurse", "recursive": "-recurse",
	"server": "-http-addr", "url": "-http-addr", "address": "-http-addr", "cacert": "-ca-file", "ca-cert": "-ca-file",
}

// maxSuggestions is the number of alternatives above which a suggestion is no help.
const maxSuggestions = 3

func didYouMean(names []string) string {
	if len(names) == 0 || len(names) > maxSuggestions {
		return ""
	}
	return ": did you mean " + strings.Join(names, " or ") + "?"
}

// suggestCommand returns the end of the error about a word that is no command of group c.
func (c *Command) suggestCommand(path, word string) string {
	if strings.HasPrefix(word, "-") {
		return ": put options after the last word of the command."
	}
	if instead := c.Mistaken[word]; instead != "" {
		return didYouMean([]string{instead})
	}
	var names, same []string
	for _, sub := range c.Sub {
		names = append(names, sub.Name)
		if slices.ContainsFunc(synonyms, func(words []string) bool { return slices.Contains(words, word) && slices.Contains(words, sub.Name) }) {
			same = append(same, sub.Name)
		}
	}
	return cmp.Or(didYouMean(same), didYouMean(c.pathsOf(path, word)), strict.Suggest(word, names...), ".")
}

// pathsOf returns the commands with a name at any depth below c.
func (c *Command) pathsOf(path, name string) (paths []string) {
	for _, sub := range c.Sub {
		if sub.Name == name {
			paths = append(paths, path+" "+name)
		}
		paths = append(paths, sub.pathsOf(path+" "+sub.Name, name)...)
	}
	return paths
}

// suggestFlag returns the end of the error about a name that is no flag of c; "" without a suggestion.
func (c *Command) suggestFlag(fs *flag.FlagSet, name string) string {
	if instead := flagSynonyms[name]; flagOf(fs, instead) != nil {
		return didYouMean([]string{instead})
	}
	args := strings.TrimPrefix(c.Args, "[")
	if slices.Contains([]string{"f", "file", "dir"}, name) && (strings.HasPrefix(args, "FILE") || strings.HasPrefix(args, "DIR")) {
		return ": pass the path as an argument, after the options"
	}
	var names, longer []string
	fs.VisitAll(func(f *flag.Flag) {
		if f.Usage == "" { // not in the help
			return
		}
		names = append(names, "-"+f.Name)
		if strings.HasPrefix(f.Name, name+"-") || strings.HasSuffix(f.Name, "-"+name) {
			longer = append(longer, "-"+f.Name)
		}
	})
	return cmp.Or(didYouMean(longer), strict.Suggest(name, names...))
}
