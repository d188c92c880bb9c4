package state

import (
	"fmt"
	"testing"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// The node has as many tags as requests can register. Comparing each tag with all tags would block every server for
// minutes.
func TestServiceNames_NodeWithManyTagsDeleted(t *testing.T) {
	s := New()
	tx := s.Write(2)
	home := tenancy.Default
	for i := range 20 {
		tags := make([]string, 9000)
		for n := range tags {
			tags[n] = fmt.Sprint(n, "-", i)
		}
		if err := tx.PutInstance(instance(home, "n", fmt.Sprint(i), "web", tags...)); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 19 {
		if err := tx.DeleteInstance(home, "n", fmt.Sprint(i)); err != nil {
			t.Fatal(err)
		}
	}
	if name, err := tx.ServiceName(home, "web"); err != nil || len(name.Tags) != 9000 {
		t.Errorf("%d tags, %v", len(name.Tags), err)
	}
}
