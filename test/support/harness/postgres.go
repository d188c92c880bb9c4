//go:build linux

package harness

const (
	postgresBin = "/lib/postgresql/15/bin"

	// PostgresClient is the path of psql, on this machine and in containers.
	PostgresClient = "/usr" + postgresBin + "/psql"

	// PostgresCommand is the Command of a PostgreSQL server at port 5432, whose user postgres has the password "right". It needs the
	// installed tool postgres at /postgres in Config.Files.
	//
	// As in the official image, initdb trusts the Unix socket, 127.0.0.1/32 and ::1/128, and a last line requires a password of all others.
	PostgresCommand = `set -e; PATH=/postgres` + postgresBin + `:$PATH; echo right >/tmp/password
		nobody='setpriv --clear-groups --regid 65534 --reuid 65534'
		$nobody initdb --no-sync --username postgres --pwfile /tmp/password --auth trust /tmp/db
		echo 'host all all all scram-sha-256' >>/tmp/db/pg_hba.conf
		exec $nobody postgres -D /tmp/db -k /tmp -c fsync=off -c 'listen_addresses=*'`
)
