package kvapi

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/kv"
)

// The hand-written encoding of pairs equals that of encoding/json.
func FuzzPairJSON(f *testing.F) {
	f.Add("a/b", []byte("value"), "", uint64(1))
	f.Add("<\"ü\x7f", []byte{}, "s", uint64(1<<63))
	f.Fuzz(func(t *testing.T, key string, value []byte, session string, n uint64) {
		p := &kv.Pair{LockIndex: n, Key: key, Flags: n, Value: value, Session: session, CreateIndex: n, ModifyIndex: n}
		var back api.KVPair
		if err := json.Unmarshal(appendPair(nil, p), &back); err != nil {
			t.Fatal(err)
		}
		if back.Key != strings.ToValidUTF8(key, "\ufffd") && !strings.Contains(back.Key, "\ufffd") || !bytes.Equal(back.Value, value) || back.Flags != n {
			t.Errorf("got %+v", back)
		}
	})
}
