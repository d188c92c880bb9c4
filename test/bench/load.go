package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
)

// each calls step for 0 to n-1, distributed over workers with one connection each.
func each(ctx context.Context, addr string, workers, n int, step func(c *conn, i int) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var all sync.WaitGroup
	var next atomic.Int64
	for range workers {
		all.Go(func() {
			c, err := dial(addr)
			if err != nil {
				fail(err)
				return
			}
			defer c.Close()
			for i := int(next.Add(1)) - 1; i < n && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				if err := step(c, i); err != nil {
					fail(err)
					return
				}
			}
		})
	}
	all.Wait()
	return context.Cause(ctx)
}

// registration returns the request body for instance i of one of several services, with its own node and check.
func registration(i, names int, output string) string {
	node, name := i%nodes, i%names
	return fmt.Sprintf(`{"Node":"node-%d","Address":"127.1.%d.%d","NodeMeta":{"rack":"r%d"},`+
		`"Service":{"ID":"svc-%d-%d","Service":"svc-%d","Port":8080,"Tags":["v1","primary"],"Meta":{"version":"1"}},`+
		`"Check":{"CheckID":"svc-%d-%d","Name":"alive","ServiceID":"svc-%d-%d","Status":"passing","Output":%q}}`,
		node, node/250, node%250, node%10, name, i, name, name, i, name, i, output)
}
