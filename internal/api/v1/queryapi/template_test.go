package queryapi

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
)

// FuzzRender renders arbitrary templates for arbitrary names.
func FuzzRender(f *testing.F) {
	f.Add("geo-", "web-v1", "^geo-(.*)-v(.)$", "${match(1)}-$${x}${name.suffix}")
	f.Add("", "x", "(", "${match(-1)}${match(")
	f.Fuzz(func(t *testing.T, prefix, rest, regexp, text string) {
		q := &state.Query{Name: prefix, Template: state.QueryTemplate{Type: byPrefix, Regexp: regexp}, Service: state.QueryService{
			Service: text, Tags: []string{text}, NodeMeta: map[string]string{text: text},
		}}
		out, err := render(q, prefix+rest, len(prefix))
		if err != nil {
			if errs.KindOf(err) != errs.Invalid {
				t.Error(err)
			}
			return
		}
		s := out.Service
		if s.Tags[0] != s.Service || s.NodeMeta[text] != s.Service || !strings.Contains(text, "${") && s.Service != text {
			t.Errorf("%q becomes %+v", text, s)
		}
		if q.Service.Tags[0] != text || q.Service.NodeMeta[text] != text {
			t.Error("the stored query has changed")
		}
	})
}
