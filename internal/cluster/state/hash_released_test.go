package state

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
)

// releasedHashes has a line for each type of row, as the last release computes it. It can change only with the format version.
const releasedHashes = "testdata/hashes.txt"

// Servers of one format version compare their hashes, and replace the data of those that differ. Every field of a row counts, also one that
// is not stored.
func TestHash_SameAsLastRelease(t *testing.T) {
	released, err := os.ReadFile(releasedHashes)
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]any{"meta": &Meta{}}
	for _, table := range Tables() {
		rows[table.Name] = table.NewRow()
	}
	for name, row := range rows {
		sum, empty := sha256.New(), encodeForHash(row)
		eachChange(reflect.ValueOf(row).Elem(), name, func(string) {
			if encoded := encodeForHash(row); !bytes.Equal(encoded, empty) {
				sum.Write(encoded)
			}
		})
		if line := fmt.Sprintf("%s %.8x\n", name, sum.Sum(nil)); !strings.Contains("\n"+string(released), "\n"+line) {
			t.Errorf("equal rows have another hash than in the last release. Tag a new field that is not stored with hash:\"-\". "+
				"With a new format version, put this into %s: %s", releasedHashes, line)
		}
	}
}
