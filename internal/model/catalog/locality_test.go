package catalog

import "testing"

func TestLocation_Distance(t *testing.T) {
	for _, tc := range []struct {
		name string
		a, b Location
		want int
	}{
		{"the same name", Location{"eu", "a", ""}, Location{"eu", "a", ""}, SameZone},
		{"the same name for different zones", Location{"eu", "a", "az1"}, Location{"eu", "a", "az2"}, SameRegion},
		{"different names for one zone", Location{"eu", "a", "az1"}, Location{"eu", "b", "az1"}, SameZone},
		{"one ID, the same name", Location{"eu", "a", "az1"}, Location{"eu", "a", ""}, SameZone},
		{"one ID, different names", Location{"eu", "a", "az1"}, Location{"eu", "b", ""}, SameRegion},
		{"the same name in another region", Location{"eu", "a", ""}, Location{"us", "a", ""}, Remote},
		{"unknown", Location{}, Location{}, Remote},
	} {
		if there, back := tc.a.Distance(tc.b), tc.b.Distance(tc.a); there != tc.want || back != tc.want {
			t.Errorf("%s: Distance() = %d and %d, want %d", tc.name, there, back, tc.want)
		}
	}
}
