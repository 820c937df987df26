package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/lib/pq"

	"github.com/orch-dev/orch/pkg/net/netdev"
)

const (
	password = "only-for-tests"
	// rowsPerMiB is the number of rows that take one MiB: seven rows of 1 KiB fit on a page of 8 KiB.
	rowsPerMiB = 7 * 128
	// The load is clients times 100 transactions a second.
	clients, transactionEach = 4, 10 * time.Millisecond
)

// namespace connects from a network namespace.
type namespace string

func (n namespace) Dial(network, addr string) (net.Conn, error) {
	return n.DialTimeout(network, addr, 0)
}

// DialTimeout gives up early, so that a lost SYN does not add a second to a measured time.
func (n namespace) DialTimeout(network, addr string, _ time.Duration) (conn net.Conn, err error) {
	err = netdev.Do(string(n), func() (err error) {
		conn, err = net.DialTimeout(network, addr, 200*time.Millisecond)
		return err
	})
	return conn, err
}

// database is a client of PostgreSQL.
type database struct{ *sql.DB }

func connect(from namespace, host string) (database, error) {
	connector, err := pq.NewConnector("host=" + host + " user=postgres dbname=postgres sslmode=disable password=" + password)
	if err != nil {
		return database{}, err
	}
	connector.Dialer(from)
	db := sql.OpenDB(connector)
	db.SetMaxIdleConns(clients)
	return database{db}, nil
}

// answers waits until the database has the row with this ID.
func (d database) answers(ctx context.Context, id int) error {
	return await(ctx, "the database answers", func() error {
		return d.QueryRowContext(ctx, "SELECT id FROM documents WHERE id = $1", id).Scan(new(int))
	})
}

func (d database) create(ctx context.Context) error {
	if err := await(ctx, "the database starts", func() error { return d.PingContext(ctx) }); err != nil {
		return err
	}
	return d.run(ctx, "CREATE TABLE documents (id integer PRIMARY KEY, body text)", "CREATE TABLE visits (id integer, bytes integer)")
}

// append adds rows with random hexadecimal text, which compresses to half its size.
func (d database) append(ctx context.Context, first, last int) error {
	return d.run(ctx, fmt.Sprintf(`INSERT INTO documents SELECT id,
		(SELECT string_agg(encode(sha512(int8send(id * 8::bigint + part)), 'hex'), '') FROM generate_series(0, 7) part)
		FROM generate_series(%d, %d) id`, first, last), "VACUUM FREEZE documents", "CHECKPOINT")
}

func (d database) run(ctx context.Context, statements ...string) error {
	for _, statement := range statements {
		if _, err := d.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("%s: %w", statement, err)
		}
	}
	return nil
}

// noticed is what the clients have seen of an operation.
type noticed struct {
	failed  int
	silence time.Duration // the longest time without an acknowledged transaction
}

// underLoad runs an operation while clients read random rows up to lastID, and append to another table. It returns
// when the database acknowledges a transaction afterwards.
func (d database) underLoad(ctx context.Context, lastID int, operation func() error) (noticed, error) {
	var mu sync.Mutex
	var seen noticed
	var acknowledged time.Time
	loading, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	for range clients {
		running.Go(func() {
			for tick := time.Tick(transactionEach); loading.Err() == nil; <-tick {
				_, err := d.ExecContext(ctx, fmt.Sprint("INSERT INTO visits SELECT id, length(body) FROM documents WHERE id = ", 1+rand.IntN(lastID)))
				mu.Lock()
				if err != nil {
					seen.failed++
				} else {
					if !acknowledged.IsZero() {
						seen.silence = max(seen.silence, time.Since(acknowledged))
					}
					acknowledged = time.Now()
				}
				mu.Unlock()
			}
		})
	}
	flows := func() error {
		since := time.Now()
		return await(ctx, "the database takes transactions", func() error {
			mu.Lock()
			defer mu.Unlock()
			if acknowledged.Before(since) {
				return errors.New("it acknowledges none")
			}
			return nil
		})
	}
	err := steps(flows, operation, flows)
	stop()
	running.Wait()
	return seen, err
}

// steps calls the functions until one fails.
func steps(all ...func() error) error {
	for _, step := range all {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}
