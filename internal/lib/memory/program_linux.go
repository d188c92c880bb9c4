package memory

import (
	"bufio"
	"io"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// UnmapProgram unmaps the code and constants of this program, of which the start needs far more than an idle process.
// Later accesses map them again from the page cache. The kernel reclaims unmapped pages first when a container reaches its
// memory limit, and the usage of a container does not include them once they are inactive.
func UnmapProgram() {
	program, err := os.Readlink("/proc/self/exe") // as in smaps, also if the file was deleted or replaced
	if err != nil {
		return
	}
	smaps, err := os.Open("/proc/self/smaps")
	if err != nil {
		return
	}
	defer smaps.Close()
	for _, m := range unchangedMappings(smaps, program) {
		for _, advice := range []uintptr{unix.MADV_COLD, unix.MADV_DONTNEED} { // without the first, unmapped pages can become active
			_, _, _ = unix.Syscall(unix.SYS_MADVISE, m.start, m.end-m.start, advice)
		}
	}
}

// mapping is a range of addresses.
type mapping struct{ start, end uintptr }

// unchangedMappings returns the read-only mappings of a program. It leaves out those with changed pages, such as relocated
// constants or breakpoints, in memory or swapped out: they would be lost.
func unchangedMappings(smaps io.Reader, program string) (all []mapping) {
	var current mapping // empty if it does not count
	for lines := bufio.NewScanner(smaps); lines.Scan(); {
		fields := strings.Fields(lines.Text()) // a mapping has addresses, permissions, offset, device, inode and path; its values follow
		switch {
		case len(fields) < 2:
		case !strings.HasSuffix(fields[0], ":"):
			current = mapping{}
			if strings.HasSuffix(lines.Text(), " "+program) && (fields[1] == "r-xp" || fields[1] == "r--p") {
				low, high, _ := strings.Cut(fields[0], "-")
				start, _ := strconv.ParseUint(low, 16, 64)
				end, _ := strconv.ParseUint(high, 16, 64)
				current = mapping{uintptr(start), uintptr(end)}
			}
		case fields[0] == "Anonymous:" && fields[1] != "0":
			current = mapping{}
		case fields[0] == "Swap:" && fields[1] == "0" && current.start < current.end: // after Anonymous
			all = append(all, current)
		}
	}
	return all
}
