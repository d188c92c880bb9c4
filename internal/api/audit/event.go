package audit

import (
	"net/http"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/lictor/lictor/internal/lib/uuid"
)

// maxText is the maximum length in bytes of a value in an event.
const maxText = 2048

// Request has the fields of an operation that both events contain. No field may contain a secret.
type Request struct {
	ID          string // the same in both events and on every agent that forwards the request
	Action      string // name of the operation in the route table; empty without a route
	Method      string
	Endpoint    string // cleaned and decoded path
	RemoteAddr  string
	UserAgent   string
	Host        string
	ForwardedBy string              // the agent that forwarded the request and writes separate events
	Query       map[string][]string // by name
	Headers     http.Header
}

// Result is the result of an operation.
type Result struct {
	Status int // 0 if the connection ended without a response
	Error  string
	Body   []byte // request body as JSON without secrets; nil omits it
	Login  *Login // for a login with a verified identity

	Endpoint string // replaces Request.Endpoint; "" keeps it
}

// Login is the verified identity of a login. Agents also exchange Logins as JSON.
type Login struct {
	AuthMethod string `json:"auth_method"`
	Principal  string `json:"principal"`
	AccessorID string `json:"accessor_id,omitempty"` // accessor of the new token; empty if the login was refused
}

// Stages of an operation.
const (
	stageStart    = "OperationStart"
	stageComplete = "OperationComplete"
)

// appendHeader appends the beginning of an event, up to the payload's timestamp.
func appendHeader(b []byte, kind string, happened, now time.Time) []byte {
	b = append(b, `{"created_at":"`...)
	b = now.AppendFormat(b, time.RFC3339Nano)
	b = append(b, `","event_type":"audit","payload":{"id":"`...)
	b = append(b, uuid.New()...)
	b = append(b, `","version":"1","type":"`...)
	b = append(b, kind...)
	b = append(b, `","timestamp":"`...)
	b = happened.AppendFormat(b, time.RFC3339Nano)
	return append(b, '"')
}

// appendStage appends the stage and ends the payload. seal adds the chain and closes the event.
func appendStage(b []byte, stage string) []byte {
	b = append(b, `,"stage":"`...)
	b = append(b, stage...)
	return append(b, `"}`...)
}

// appendSubject appends the identity and the request, which both events of an operation contain. The request object
// stays open.
func appendSubject(b []byte, r *Request, auth *Auth) []byte {
	if auth != nil {
		b = append(b, `,"auth":{`...)
		b = appendMember(b, "accessor_id", auth.AccessorID)
		b = appendMember(b, "description", auth.Description)
		if !auth.CreateTime.IsZero() {
			b = appendMember(b, "create_time", auth.CreateTime.Format(time.RFC3339Nano))
		}
		b = append(b, '}')
	}
	b = append(b, `,"request":{`...)
	b = appendMember(b, "operation", r.Method)
	b = appendMember(b, "endpoint", r.Endpoint)
	b = appendMember(b, "remote_addr", r.RemoteAddr)
	b = appendMember(b, "user_agent", r.UserAgent)
	b = appendMember(b, "host", r.Host)
	b = appendLists(b, "query_params", r.Query)
	b = appendLists(b, "headers", r.Headers)
	b = appendMember(b, "id", r.ID)
	b = appendMember(b, "action", r.Action)
	return appendMember(b, "forwarded_by", r.ForwardedBy)
}

// appendResult appends the response.
func appendResult(b []byte, r *Result) []byte {
	if r.Login != nil {
		b = append(b, `,"login":{`...)
		b = appendMember(b, "auth_method", r.Login.AuthMethod)
		b = appendMember(b, "principal", r.Login.Principal)
		b = appendMember(b, "accessor_id", r.Login.AccessorID)
		b = append(b, '}')
	}
	b = append(b, `,"response":{`...)
	if r.Status > 0 {
		b = appendMember(b, "status", strconv.Itoa(r.Status))
	}
	b = appendMember(b, "error", r.Error)
	return append(b, '}')
}

// appendName appends the name of a member to the open object at the end of b.
func appendName(b []byte, name string) []byte {
	if b[len(b)-1] != '{' {
		b = append(b, ',')
	}
	b = append(b, '"')
	b = append(b, name...)
	return append(b, `":`...)
}

// appendMember appends a member to the open object at the end of b, unless the value is empty.
func appendMember(b []byte, name, value string) []byte {
	if value == "" {
		return b
	}
	return appendText(appendName(b, name), value)
}

// appendLists appends an object. Its values are strings, or lists if there are several values.
func appendLists(b []byte, name string, values map[string][]string) []byte {
	if len(values) == 0 {
		return b
	}
	keys := make([]string, 0, len(values))
	for key := range values {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	b = append(appendName(b, name), '{')
	for _, key := range keys {
		if b[len(b)-1] != '{' {
			b = append(b, ',')
		}
		b = append(appendText(b, key), ':')
		b = appendList(b, values[key])
	}
	return append(b, '}')
}

func appendList(b []byte, values []string) []byte {
	if len(values) == 1 {
		return appendText(b, values[0])
	}
	b = append(b, '[')
	for i, v := range values {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendText(b, v)
	}
	return append(b, ']')
}

// appendText appends s as a JSON string. It truncates long values and adds the omitted length. Invalid UTF-8 becomes
// U+FFFD.
func appendText(b []byte, s string) []byte {
	rest := 0
	if len(s) > maxText {
		cut := maxText
		for cut > maxText-utf8.UTFMax && !utf8.RuneStart(s[cut]) {
			cut--
		}
		rest, s = len(s)-cut, s[:cut]
	}
	b = append(b, '"')
	for i := 0; i < len(s); {
		c := s[i]
		switch {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
			i++
		case c < ' ' || c == 0x7f:
			const hex = "0123456789abcdef"
			b = append(b, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
			i++
		case c < utf8.RuneSelf:
			b = append(b, c)
			i++
		default:
			r, size := utf8.DecodeRuneInString(s[i:])
			if r == '\u2028' || r == '\u2029' { // line separators in JavaScript
				b = append(b, `\u202`...)
				b = append(b, "89"[r-'\u2028'])
			} else {
				b = utf8.AppendRune(b, r)
			}
			i += size
		}
	}
	if rest > 0 {
		b = append(b, "… and "...)
		b = strconv.AppendInt(b, int64(rest), 10)
		b = append(b, " bytes"...)
	}
	return append(b, '"')
}
