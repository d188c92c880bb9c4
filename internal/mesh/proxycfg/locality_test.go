package proxycfg

import (
	"reflect"
	"testing"

	"github.com/lictor/lictor/internal/model/catalog"
)

func TestByLocality(t *testing.T) {
	at := func(region, zone string) *catalog.Location { return &catalog.Location{Region: region, Zone: zone} }
	list := []Endpoint{
		{Port: 1, Locality: *at("eu", "a")}, {Port: 2, Locality: *at("eu", "b")}, {Port: 3, Locality: *at("us", "a")}, {Port: 4}, {Port: 5, Locality: *at("eu", "a")}, {Port: 6, Locality: *at("eu", "")},
	}
	for _, test := range []struct {
		name  string
		proxy *catalog.Location
		want  [][]int
	}{
		{"zone, region, rest", at("eu", "a"), [][]int{{1, 5}, {2, 6}, {3, 4}}},
		{"no instance in the zone", at("eu", "c"), [][]int{nil, {1, 2, 5, 6}, {3, 4}}},
		{"the region alone", at("us", ""), [][]int{nil, {3}, {1, 2, 4, 5, 6}}},
		{"another region", at("ap", "a"), [][]int{nil, nil, {1, 2, 3, 4, 5, 6}}},
		{"no locality", nil, [][]int{{1, 2, 3, 4, 5, 6}}},
		{"an empty locality", at("", ""), [][]int{{1, 2, 3, 4, 5, 6}}},
	} {
		var got [][]int
		for _, group := range ByLocality(list, test.proxy) {
			var ports []int
			for _, e := range group {
				ports = append(ports, e.Port)
			}
			got = append(got, ports)
		}
		if !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: %v, want %v", test.name, got, test.want)
		}
	}
}
