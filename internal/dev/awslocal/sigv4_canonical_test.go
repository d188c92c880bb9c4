package awslocal

import (
	"net/url"
	"testing"
)

func TestCanonicalPath(t *testing.T) {
	tests := []struct{ path, want string }{
		{"", "/"},
		{"/", "/"},
		{"//", "/"},
		{"/a/", "/a/"},
		{"/a/b", "/a/b"},
		{"//example//", "/example/"},
		{"/example/..", "/"},
		{"/./example", "/example"},
		{"/a%20b", "/a%2520b"},
		{"/a%2Fb", "/a%252Fb"},
		{"/~a_b-c.d", "/~a_b-c.d"},
	}
	for _, tt := range tests {
		u, err := url.Parse("http://127.0.0.1" + tt.path)
		if err != nil {
			t.Fatal(err)
		}
		if got := canonicalPath(u); got != tt.want {
			t.Errorf("%q: got %q, want %q", tt.path, got, tt.want)
		}
	}
}

func TestCanonicalQuery(t *testing.T) {
	query := url.Values{"b": {"x y"}, "a-b": {"/"}, "a": {"~*"}, "A": {""}}
	if got, want := canonicalQuery(query), "A=&a=~%2A&a-b=%2F&b=x%20y"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
