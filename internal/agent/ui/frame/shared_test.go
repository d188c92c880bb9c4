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
