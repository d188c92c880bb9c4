package entrypoint

import (
	"bufio"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// The application is a grandchild with several threads. It reports its address, and then that it is no longer traced.
func TestTrace_WildcardBecomesLoopback(t *testing.T) {
	if port := os.Getenv("TRACED_PORT"); port != "" {
		tracedApplication(os.Getenv("TRACED_NETWORK"), port)
	}
	for _, network := range []string{"tcp4", "tcp"} {
		t.Run(network, func(t *testing.T) {
			t.Parallel()
			free, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			addr := free.Addr().(*net.TCPAddr).AddrPort()
			_ = free.Close()
			cmd := exec.Command("sh", "-c", `"$0" -test.run '^TestTrace_Wildcard'; exit $?`, os.Args[0])
			cmd.Env = append(os.Environ(), "TRACED_NETWORK="+network, "TRACED_PORT="+strconv.Itoa(int(addr.Port())))
			cmd.SysProcAttr = &syscall.SysProcAttr{}
			out, err := cmd.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			defer out.Close()
			wait, err := startTraced(cmd, []uint16{addr.Port()}, slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			if got, _ := bufio.NewReader(out).ReadString('\n'); got != addr.String()+"\n" {
				t.Errorf("the application listens on %q, want %s", got, addr)
			}
			if code := wait(); code != 7 {
				t.Errorf("exit code %d, want the application's 7", code)
			}
		})
	}
}

func tracedApplication(network, port string) {
	l, err := net.Listen(network, ":"+port)
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	fmt.Println(l.Addr())
	tick := time.NewTicker(100 * time.Millisecond)
	for range 1200 {
		if status, _ := os.ReadFile("/proc/thread-self/status"); strings.Contains(string(status), "TracerPid:\t0\n") {
			os.Exit(7)
		}
		<-tick.C
	}
	os.Exit(1)
}
