package filter

import (
	"strings"
	"testing"
)

func TestParse_Mistakes(t *testing.T) {
	type service struct {
		Name      string
		Port      int
		Tags      []string
		Meta      map[string]string
		Addresses map[string]struct{ Host string }
		Index     uint64
	}
	for text, want := range map[string]string{
		`Service.Meta.task-revision == 7`:          `at 1:18: write the key in brackets and quotes: Service.Meta["task-revision"]`,
		`Service.Meta[task-revision] == 7`:         `Service.Meta["task-revision"]`,
		`Service.Meta.app.version == "1"`:          `Service.Meta["app.version"]`,
		`Node == "a=b" and Service.Meta.a:b == ""`: `Service.Meta["a:b"]`,
		`Service.Addresses.lan-4.Host == ""`:       `Service.Addresses["lan-4"].FIELD`,
		`Service.Addresses.lan.IP == ""`:           "the fields of Service.Addresses.lan are Host",
		`Service.Meta["a"] == my-web`:              `write a value as "my-web"`,
		`Node == 10.0.0.1`:                         `write a value as "10.0.0.1"`,
		`Node = "a"`:                               "compare with ==",
		`Node == 'a'`:                              "double quotes",
		`Node == "a`:                               "closing quote",
		`Node != a && Node != b`:                   "instead of &&",
		`Node == a OR Node == b`:                   "lower case",
		`Node =~ "a"`:                              "use matches",
		`Node in ["a", "b"]`:                       "lists are not supported",
		`Node matches "*a"`:                        ".* is any text",
		`Service.Port >= 80`:                       "< and >",
		`(Node == a`:                               "parenthesis",
		`.Node == a`:                               "dots only between",
		`web`:                                      "expected comparisons",
		`ServiceName == a`:                         "the fields are Node, Service.*",
		`Service.port == 1`:                        "the fields of Service are Name, Port, Tags, Meta, Addresses",
		`Service.Index == 1`:                       "filters cannot use Service.Index",
		`Service.Tags == a`:                        "for a list use contains",
		`Service.Tags.0 == a`:                      "for a list use contains",
		`Service.Port == http`:                     "Service.Port is an integer",
	} {
		_, err := Parse(text, struct {
			Node    string
			Service *service
		}{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Parse(%s) = %v, want an error with %s", text, err, want)
		}
	}
}
