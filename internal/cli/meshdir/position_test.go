package meshdir

import (
	"strings"
	"testing"
)

func FuzzErrorAt(f *testing.F) {
	f.Add("Kind = \"service-splitter\"\nName = \"api\"\nSplits = [{ Weight = 100, ServiceSubset = \"v1\" }]\n", `Splits[0].ServiceSubset "v1"`)
	f.Add("Kind = \"service-resolver\"\nName = \"api\"\nSubsets = { v1 = {} }\n", `Subsets["v1"]`)
	f.Fuzz(func(t *testing.T, text, message string) {
		if err := (&File{Path: "f", text: []byte(text)}).ErrorAt(message); !strings.HasPrefix(err.Error(), "f:") {
			t.Errorf("ErrorAt(%q) = %q, want a position", message, err)
		}
	})
}
