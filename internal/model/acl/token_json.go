package acl

import (
	"encoding/base64"
	"encoding/json"
	"strconv"
	"time"

	"github.com/lictor/lictor/internal/lib/jsonappend"
)

// AppendToken appends the JSON of t, with the output of encoding/json. BenchmarkAppendToken compares both.
func AppendToken(b []byte, t *Token) []byte {
	b = jsonappend.String(append(b, `{"AccessorID":`...), t.AccessorID)
	b = jsonappend.String(append(b, `,"SecretID":`...), t.SecretID.Reveal())
	b = jsonappend.String(append(b, `,"Description":`...), t.Description)
	b = appendLinks(b, `,"Policies":`, t.Policies)
	b = appendLinks(b, `,"Roles":`, t.Roles)
	if len(t.ServiceIdentities) > 0 {
		b = append(b, `,"ServiceIdentities":[`...)
		for _, i := range t.ServiceIdentities {
			b = jsonappend.String(append(b, `{"ServiceName":`...), i.ServiceName)
			if len(i.Datacenters) > 0 {
				b = jsonappend.Strings(append(b, `,"Datacenters":`...), i.Datacenters)
			}
			b = append(b, "},"...)
		}
		b[len(b)-1] = ']'
	}
	if len(t.NodeIdentities) > 0 {
		b = appendAny(append(b, `,"NodeIdentities":`...), t.NodeIdentities)
	}
	if len(t.TemplatedPolicies) > 0 {
		b = appendAny(append(b, `,"TemplatedPolicies":`...), t.TemplatedPolicies)
	}
	b = strconv.AppendBool(append(b, `,"Local":`...), t.Local)
	if t.AuthMethod != "" {
		b = jsonappend.String(append(b, `,"AuthMethod":`...), t.AuthMethod)
	}
	if t.AuthMethodNamespace != "" {
		b = jsonappend.String(append(b, `,"AuthMethodNamespace":`...), t.AuthMethodNamespace)
	}
	if t.ExpirationTime != nil {
		b = appendTime(append(b, `,"ExpirationTime":`...), *t.ExpirationTime)
	}
	b = appendTime(append(b, `,"CreateTime":`...), t.CreateTime)
	b = append(b, `,"Hash":`...)
	if t.Hash == nil {
		b = append(b, "null"...)
	} else {
		b = append(base64.StdEncoding.AppendEncode(append(b, '"'), t.Hash), '"')
	}
	b = jsonappend.String(append(b, `,"Namespace":`...), t.Namespace)
	b = jsonappend.String(append(b, `,"Partition":`...), t.Partition)
	b = strconv.AppendUint(append(b, `,"CreateIndex":`...), t.CreateIndex, 10)
	b = strconv.AppendUint(append(b, `,"ModifyIndex":`...), t.ModifyIndex, 10)
	return append(b, '}')
}

func appendLinks(b []byte, name string, links []Link) []byte {
	if len(links) == 0 {
		return b
	}
	b = append(append(b, name...), '[')
	for _, l := range links {
		b = jsonappend.String(append(b, `{"ID":`...), l.ID)
		b = append(jsonappend.String(append(b, `,"Name":`...), l.Name), "},"...)
	}
	b[len(b)-1] = ']'
	return b
}

func appendTime(b []byte, t time.Time) []byte {
	return append(t.AppendFormat(append(b, '"'), time.RFC3339Nano), '"')
}

// appendAny appends a list that few tokens have.
func appendAny(b []byte, v any) []byte {
	text, _ := json.Marshal(v) // texts can always be encoded
	return append(b, text...)
}
