// Package shellquote quotes command lines for POSIX shells.
package shellquote

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Command returns a command line that a user can paste into a shell. Words are quoted if necessary.
func Command(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = quoteIfNeeded(word)
	}
	return strings.Join(quoted, " ")
}

// Positional returns args, after "--" if one of them begins with a hyphen and would be parsed as a flag.
func Positional(args ...string) []string {
	for _, arg := range args {
		if strings.HasPrefix(arg, "-") {
			return append([]string{"--"}, args...)
		}
	}
	return args
}

// Quote returns word in single quotes, for scripts. In a script file all characters are safe in single quotes.
func Quote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

func quoteIfNeeded(word string) string {
	plain, printable := word != "" && word[0] != '=', true // zsh replaces =NAME with the path of the command NAME
	for _, r := range word {
		plain = plain && r < utf8.RuneSelf && (unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune("-_./:,@%+=", r))
		printable = printable && r != utf8.RuneError && unicode.IsPrint(r)
	}
	switch {
	case plain:
		return word
	case printable:
		return Quote(word)
	}
	return quoteBytes(word)
}

// quoteBytes returns word as $'…' with octal escapes. An interactive shell would execute pasted text after a line break
// or control character, even in quotes. A shell without support for $'…' passes another word, but executes none of it,
// since the escaped text contains no quote.
func quoteBytes(word string) string {
	var b strings.Builder
	b.WriteString("$'")
	for i := range len(word) {
		if c := word[i]; c < ' ' || c >= 0x7f || c == '\'' || c == '\\' {
			fmt.Fprintf(&b, `\%03o`, c)
		} else {
			b.WriteByte(c)
		}
	}
	b.WriteByte('\'')
	return b.String()
}
