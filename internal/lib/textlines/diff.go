package textlines

// Hunk replaces the lines of a text in the range [From, To).
type Hunk struct {
	From, To int
	Lines    []string
}

// maxCells bounds the table of the longest common subsequence. Beyond it, one hunk reaches from the first change to the last.
const maxCells = 16 << 20

// Diff returns the hunks that turn a into b, in order, with as few lines as possible. Where lines repeat, a hunk takes the last place that
// fits, so that a merge recognizes the same change beside different others.
func Diff(a, b []string, equal func(a, b string) bool) (hunks []Hunk) {
	head := 0
	for head < min(len(a), len(b)) && equal(a[head], b[head]) {
		head++
	}
	a, b = a[head:], b[head:]
	for len(a)*len(b) > maxCells && equal(a[len(a)-1], b[len(b)-1]) {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}

	from, next := 0, 0 // in a and b, after the last common line
	endHunk := func(i, j int) {
		if i > from || j > next {
			hunks = append(hunks, Hunk{head + from, head + i, b[next:j:j]})
		}
		from, next = i+1, j+1
	}
	if len(a)*len(b) <= maxCells {
		common := commonLengths(a, b, equal)
		for i, j := 0, 0; i < len(a) && j < len(b); {
			switch {
			case equal(a[i], b[j]):
				endHunk(i, j)
				i++
				j++
			case common[i+1][j] >= common[i][j+1]:
				i++
			default:
				j++
			}
		}
	}
	endHunk(len(a), len(b))
	return hunks
}

// commonLengths returns the length of the longest common subsequence of each a[i:] and b[j:].
func commonLengths(a, b []string, equal func(a, b string) bool) [][]uint16 {
	table := make([][]uint16, len(a)+1)
	table[len(a)] = make([]uint16, len(b)+1)
	for i := len(a) - 1; i >= 0; i-- {
		table[i] = make([]uint16, len(b)+1)
		for j := len(b) - 1; j >= 0; j-- {
			table[i][j] = max(table[i+1][j], table[i][j+1])
			if equal(a[i], b[j]) {
				table[i][j] = table[i+1][j+1] + 1
			}
		}
	}
	return table
}
