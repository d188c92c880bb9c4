package jsontype

import (
	"strings"
	"testing"
)

func TestParseDuration_Hint(t *testing.T) {
	for text, want := range map[string]string{
		"7d": "write 168h", "1.5D": "write 36h", "30 days": "write 720h", "2w": "write 336h", "1y": "write 8760h",
		"3600": "use the units", "5 seconds": "use the units", "PT5S": "use the units", "1d12h": "use the units", "d": "use the units",
	} {
		if _, err := ParseDuration(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("ParseDuration(%q) = %v, want an error with %q", text, err, want)
		}
	}
}
