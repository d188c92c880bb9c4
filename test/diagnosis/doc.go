// Package diagnosis simulates calls, faults and elections on a virtual clock, and checks what users read about them. See README.md.
package diagnosis
