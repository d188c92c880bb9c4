package httpserver

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/people"
)

// grantKeys are the settings of an auth method that say who gets which role or service. Their keys are ARNs, so auditedKeys cannot
// name them.
var grantKeys = wordSet("config.people config.taskroles config.weakerroles")

// grants returns the value of one of grantKeys with its texts. UUIDs are hashed, since none belongs there.
func (s redactor) grants(v any) any {
	switch v := v.(type) {
	case map[string]any:
		shown := make(map[string]any, len(v))
		for name, inner := range v {
			shown[s.text(name)] = s.grants(inner)
		}
		return shown
	case []any:
		for i := range v {
			v[i] = s.grants(v[i])
		}
	case string:
		return s.text(anyUUID.ReplaceAllStringFunc(v, s.hash))
	}
	return v
}

// grantLines returns further members of a JSON object for an auth method that is too large to be shown: a line for each ARN. It
// returns "" for other bodies.
func (s redactor) grantLines(body []byte) string {
	var method struct {
		Config struct {
			People    people.Stored
			TaskRoles map[string]struct{ Roles map[string][]string }
		}
	}
	if json.Unmarshal(body, &method) != nil {
		return ""
	}
	owners := slices.Collect(maps.Values(method.Config.People.Mapping()))
	for _, trust := range method.Config.TaskRoles {
		owners = append(owners, trust.Roles)
	}
	var lines []string
	for _, grants := range owners {
		for arn, granted := range grants {
			lines = append(lines, arn+" as "+strings.Join(granted, ", "))
		}
	}
	if len(lines) == 0 {
		return ""
	}

	slices.Sort(lines)
	var shown []string
	size := 0
	for _, line := range lines {
		text, _ := json.Marshal(s.grants(line)) // strings always encode
		size += len(text) + len(",")
		if size > maxAuditNames {
			break
		}
		shown = append(shown, string(text))
	}
	return fmt.Sprintf(`,"grants":[%s],"omitted":%d`, strings.Join(shown, ","), len(lines)-len(shown))
}
