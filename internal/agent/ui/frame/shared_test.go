package frame

import (
	"net/http/httptest"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func TestSharedPages_Removed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &sharedPages{}
		open := func(address string) {
			r := &Request{Request: httptest.NewRequest("GET", "/", nil), since: 1}
			content := &sharedContent{[]byte(address), 2}
			got, err := s.update(r, sharedKey{address: address}, func() (*sharedContent, error) { return content, nil })
			if err != nil || string(got.html) != address {
				t.Errorf("%s: %v %v", address, got, err)
			}
		}
		for i := range maxSharedPages + 10 {
			open(strconv.Itoa(i))
		}
		if len(s.pages) != maxSharedPages {
			t.Errorf("%d pages are kept", len(s.pages))
		}
		time.Sleep(sharedLifetime / 2)
		open("0")
		time.Sleep(sharedLifetime)
		synctest.Wait()
		if len(s.pages) != 0 {
			t.Errorf("%d pages are kept after their windows were closed", len(s.pages))
		}
	})
}

// A new page can have a lower index than its updates, which follow more reads. Its figures are newer all the same.
func TestSharedPages_OldContentReplacesNoNewPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &sharedPages{}
		update := func(current string) string {
			r := &Request{Request: httptest.NewRequest("GET", "/", nil), since: 1}
			got, err := s.update(r, sharedKey{}, func() (*sharedContent, error) { return &sharedContent{[]byte(current), 2}, nil })
			if err != nil {
				t.Fatal(err)
			}
			return string(got.html)
		}
		update("100%")
		time.Sleep(renderInterval) // advances the clock of synctest
		if got := update("99%"); got != "100%" {
			t.Errorf("a browser that has paused during an update gets %q, want that update", got)
		}
		time.Sleep(sharedLifetime / 2) // advances the clock of synctest
		if got := update("70%"); got != "70%" {
			t.Errorf("a page that is opened later gets %q, want the current figure", got)
		}
	})
}
