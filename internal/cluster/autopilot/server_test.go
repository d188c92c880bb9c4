package autopilot

import (
	"encoding/json"
	"testing"
)

func TestStats_DiskFull(t *testing.T) {
	encode := func(s Stats) string {
		data, err := json.Marshal(s)
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}
	for data, want := range map[string]bool{
		encode(Stats{Trouble: "no space", DiskFull: true}): true,
		encode(Stats{Trouble: "the disk has failed"}):      false,
	} {
		var got Stats
		if err := json.Unmarshal([]byte(data), &got); err != nil || got.DiskFull != want {
			t.Errorf("Unmarshal(%s) = %+v, %v, want DiskFull = %t", data, got, err, want)
		}
	}
}
