package traffic

import "testing"

func TestFormat(t *testing.T) {
	for got, want := range map[string]string{
		FormatRate(0): "0", FormatRate(0.001): "<0.01", FormatRate(1.0 / 60): "0.017", FormatRate(6.666): "6.7", FormatRate(9.96): "10",
		FormatRate(12.4): "12", FormatRate(1234567): "1,234,567",
		FormatErrors(0, 0): "0%", FormatErrors(1, 5000): "<0.1%", FormatErrors(8, 400): "2%", FormatErrors(1, 8): "12%", FormatErrors(999, 1000): ">99%", FormatErrors(7, 7): "100%",
		FormatLatency(0.2): "1 ms", FormatLatency(249.6): "250 ms", FormatLatency(999.7): "1 s", FormatLatency(2549): "2.5 s", FormatLatency(10000): "10 s",
	} {
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
