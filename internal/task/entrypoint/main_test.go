package entrypoint

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/command"
)

// TestMain resets SIGHUP if it is ignored, as after nohup: a shell cannot trap a signal that was ignored at its start.
// When started as a dataplane, the test binary prints its arguments. It is also the wrapper and the application of TestTrace.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "dataplane" {
		fmt.Println("called with", strings.Join(os.Args[1:], " "))
		return
	}
	if len(os.Args) > 1 && os.Args[1] == "listen" {
		listen(os.Args[2:])
	}
	if len(os.Args) > 1 && os.Args[1] == "app-entrypoint" {
		env, signals := command.OSEnv(), make(chan os.Signal, 16)
		signal.Notify(signals)
		env.Signals = signals
		os.Exit(command.Run(context.Background(), env, AppCommand(), os.Args[2:]))
	}
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	os.Exit(m.Run())
}

// listen is an application that listens on each NETWORK/ADDRESS, and prints the result.
func listen(steps []string) {
	var sockets []interface{ Close() error }
	for _, step := range steps {
		switch network, address, _ := strings.Cut(step, "/"); network {
		case "close":
			sockets[len(sockets)-1].Close()
		case "await-detach":
			for range time.Tick(100 * time.Millisecond) {
				if status, _ := os.ReadFile("/proc/thread-self/status"); strings.Contains(string(status), "TracerPid:\t0\n") {
					break
				}
			}
		case "udp4":
			conn, _ := net.ListenPacket(network, address)
			fmt.Print(conn.LocalAddr(), " ")
		default:
			l, err := net.Listen(network, address)
			if err != nil {
				os.Exit(1)
			}
			sockets = append(sockets, l)
			fmt.Print(l.Addr(), " ")
		}
	}
	os.Exit(7)
}
