package acl

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/hcl"
)

// These differences to the HCL library are why the library cannot replace this parser: such policies may be stored, and
// have to keep their meaning.
func TestParseRules_DifferencesToHCLLibrary(t *testing.T) {
	for _, c := range []struct {
		name, text, want string
		refused          bool // by the library
	}{
		{"a label that is true without quotes", `service true { policy = "read" }`, "service \"true\" read\n", true},
		{"a here-document whose marker has a hyphen", "key \"a\" { policy = \"read\" sentinel {\n code = <<E-F\nx\nE-F\n} }", "key \"a\" read\n", true},
		{"U+E123", "# \uE123\nacl = \"read\"", "acl \"\" read\n", true},
		{"an indented word that ends a here-document for the library",
			"key \"a\" { policy = \"read\" sentinel {\n code = <<EOF\n EOF\n} }\nkey \"b\" { policy = \"write\" sentinel { code = <<EOF\nEOF\n} }", "key \"a\" read\n", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, err := ParseRules(c.text)
			if err != nil || rulesText(r) != c.want {
				t.Errorf("%v, %v", r, err)
			}
			file, err := hcl.Parse(c.text)
			if (err != nil) != c.refused {
				t.Errorf("the library says %v", err)
			}
			if err == nil && len(hclLeaves(file.Node, "")) == 2 {
				t.Error("the library reads it as we do")
			}
			if !knownDifferences.MatchString(c.text) {
				t.Error("other tests compare it")
			}
		})
	}
}

// knownDifferences matches texts with these differences, and some more.
var knownDifferences = regexp.MustCompile(`\b(true|false)\b|\x{E123}|<<-?\w+[-.]|(?s:<<\w.*\n[ \t]+\w+\r*\n)`)

var (
	wordsAndSigns  = regexp.MustCompile(`"(?:\\.|[^"\\])*"|<<-?\w+\n|[\pL_][\pL\pN_.-]*|\s+|.`)
	insertedTokens = strings.Split("service|key_prefix|acl|namespace|policy|sentinel|code|intentions|\"read\"|\"write\"|\"\"|\"a\\n\"|{|}|=|,|[|]|\n|\r\n| |# c\n|/* c */|//x\n|1|-|.|<<EOF\n|<<-EOF\n|EOF\n|é.b-c|\"$\"|\"${a}\"", "|")
)

// TestParseRules_MutatedEqualsOracles changes documents at random, some again and again.
func TestParseRules_MutatedEqualsOracles(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var documents [][]string
	for _, text := range rulesCorpus {
		if !strings.HasPrefix(text, "!") && len(text) < 1000 {
			documents = append(documents, wordsAndSigns.FindAllString(text, -1))
		}
	}
	accepted := 0
	for range 20_000 {
		words := slices.Clone(documents[r.IntN(len(documents))])
		for range 1 + r.IntN(3) {
			from := r.IntN(len(words) + 1)
			to := min(len(words), from+r.IntN(4))
			other := insertedTokens[r.IntN(len(insertedTokens))]
			switch r.IntN(3) {
			case 0:
				words = slices.Replace(words, from, to, other)
			case 1:
				words = slices.Insert(words, r.IntN(len(words)+1), words[from:to]...)
			default:
				words = slices.Delete(words, from, to)
			}
		}
		text := strings.Join(words, "")
		if _, err := ParseRules(text); err != nil || knownDifferences.MatchString(text) {
			continue
		}
		accepted++
		checkAgainstOracles(t, text)
		if r.IntN(10) == 0 && len(words) < 300 {
			documents = append(documents, words)
		}
	}
	if accepted < 2000 {
		t.Errorf("only %d documents were accepted", accepted)
	}
	t.Logf("%d documents", accepted)
}
