package telemetry

import (
	"os"
	"strconv"
	"strings"
)

// ticks is the number of clock ticks per second in /proc, for every Linux platform of Go.
const ticks = 100

// ofSystem returns metrics available only in /proc.
func ofSystem() (all []runtimeMetric) {
	if open, err := os.ReadDir("/proc/self/fd"); err == nil {
		all = append(all, runtimeMetric{"process_open_fds", gauge, float64(len(open) - 1), nil}) // without the descriptor of the directory
	}
	text, err := os.ReadFile("/proc/self/stat")
	if err != nil {
		return all
	}
	fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:])) // from the third field on, since the name can contain spaces
	if len(fields) < 22 {
		return all
	}
	number := func(field int) float64 {
		n, _ := strconv.ParseFloat(fields[field-3], 64) // the kernel writes valid numbers
		return n
	}
	return append(all,
		runtimeMetric{"process_start_time_seconds", gauge, bootTime() + number(22)/ticks, nil},
		runtimeMetric{"process_virtual_memory_bytes", gauge, number(23), nil},
		runtimeMetric{"process_resident_memory_bytes", gauge, number(24) * float64(os.Getpagesize()), nil},
	)
}

// bootTime returns the boot time in seconds since 1970.
func bootTime() float64 {
	text, _ := os.ReadFile("/proc/stat")
	_, after, _ := strings.Cut(string(text), "\nbtime ")
	line, _, _ := strings.Cut(after, "\n")
	at, _ := strconv.ParseFloat(line, 64)
	return at
}
