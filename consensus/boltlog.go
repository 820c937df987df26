package consensus

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/hashicorp/raft"
	bolt "go.etcd.io/bbolt"

	"github.com/orch-dev/orch/pkg/base/manual"
)

// boltLog stores Raft's log, term and vote in one bbolt file. Each method returns after
// its change is synced. The file never shrinks; bbolt reuses the pages of deleted entries.
type boltLog struct{ db *bolt.DB }

var (
	entriesBucket = []byte("entries") // index, big-endian -> entry
	stableBucket  = []byte("stable")
)

// boltTimeout bounds the wait for the file's lock. The lock of the state directory
// already keeps other processes out.
const boltTimeout = 5 * time.Second

// damagedAdvice is what to do about a damaged log.
var damagedAdvice = "stop the daemon, delete only node.json in its state directory, and start it again. " +
	"If the other managers have a quorum, run `orch node rm --await-volumes NAME` on one of them, and join again. " +
	"If not, run `orch cluster recover` on another manager first, or restore a backup. " +
	"See " + manual.DamagedLog.String()

func openBolt(file string) (_ *boltLog, err error) {
	defer func() {
		if damage := recover(); damage != nil { // bbolt panics on damaged pages
			err = fmt.Errorf("%s is damaged (%v): %s", file, damage, damagedAdvice)
		}
	}()
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return nil, err
	}
	if err := readPages(file); err != nil {
		return nil, err
	}
	db, err := bolt.Open(file, 0o600, &bolt.Options{
		Timeout: boltTimeout,
		// bbolt finds the free pages at start, instead of writing their list with each entry.
		NoFreelistSync: true, FreelistType: bolt.FreelistMapType,
	})
	if err != nil {
		return nil, err
	}
	err = db.Update(func(tx *bolt.Tx) error {
		_, err := tx.CreateBucketIfNotExists(entriesBucket)
		if err == nil {
			_, err = tx.CreateBucketIfNotExists(stableBucket)
		}
		return err
	})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return &boltLog{db: db}, nil
}

// readPages panics if the tree of pages in a log file is damaged. bolt.Open reads the tree
// in a goroutine of its own, where such a panic would end the process.
func readPages(file string) error {
	if info, err := os.Stat(file); err != nil || info.Size() == 0 {
		return nil // bolt.Open creates it
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true)) // page numbers beyond the end
	db, err := bolt.Open(file, 0o600, &bolt.Options{Timeout: boltTimeout, ReadOnly: true})
	if err != nil {
		return err
	}
	defer db.Close()
	return db.View(func(tx *bolt.Tx) error {
		return tx.ForEach(func(name []byte, bucket *bolt.Bucket) error {
			return bucket.ForEach(func(key, value []byte) error {
				if value == nil || bucket.Get(key) == nil { // Get reads the branch pages' keys
					panic(fmt.Sprintf("%s has no entry %x", name, key))
				}
				return nil
			})
		})
	})
}

func (b *boltLog) Close() error { return b.db.Close() }

func (b *boltLog) FirstIndex() (uint64, error) {
	return b.index(func(c *bolt.Cursor) []byte { k, _ := c.First(); return k })
}

func (b *boltLog) LastIndex() (uint64, error) {
	return b.index(func(c *bolt.Cursor) []byte { k, _ := c.Last(); return k })
}

// NextIndex returns the index of the first entry at or after from, 0 if there is none.
func (b *boltLog) NextIndex(from uint64) (uint64, error) {
	return b.index(func(c *bolt.Cursor) []byte { k, _ := c.Seek(binary.BigEndian.AppendUint64(nil, from)); return k })
}

// index returns the index of the key that find returns, 0 if there is none.
func (b *boltLog) index(find func(*bolt.Cursor) []byte) (index uint64, err error) {
	err = b.db.View(func(tx *bolt.Tx) error {
		if key := find(tx.Bucket(entriesBucket).Cursor()); key != nil {
			index = binary.BigEndian.Uint64(key)
		}
		return nil
	})
	return index, err
}

// tail returns the number and the size of the fewest newest entries that have that many bytes, or else of all entries.
func (b *boltLog) tail(bytes uint64) (entries, size uint64, err error) {
	err = b.db.View(func(tx *bolt.Tx) error {
		c := tx.Bucket(entriesBucket).Cursor()
		for key, value := c.Last(); key != nil && size < bytes; key, value = c.Prev() {
			entries++
			size += uint64(len(value))
		}
		return nil
	})
	return entries, size, err
}

func (b *boltLog) GetLog(index uint64, log *raft.Log) error {
	return b.db.View(func(tx *bolt.Tx) error {
		value := tx.Bucket(entriesBucket).Get(binary.BigEndian.AppendUint64(nil, index))
		if value == nil {
			return raft.ErrLogNotFound
		}
		return decodeEntry(index, value, log)
	})
}

func (b *boltLog) StoreLogs(logs []*raft.Log) error {
	return b.db.Update(func(tx *bolt.Tx) error {
		bucket := tx.Bucket(entriesBucket)
		bucket.FillPercent = 1 // entries are only appended
		for _, log := range logs {
			if err := bucket.Put(binary.BigEndian.AppendUint64(nil, log.Index), encodeEntry(log)); err != nil {
				return err
			}
		}
		return nil
	})
}

// DeleteRange deletes the entries first to last. It seeks each entry by index, because
// Cursor.Next would visit every page that the deletion has emptied.
func (b *boltLog) DeleteRange(first, last uint64) error {
	return b.db.Update(func(tx *bolt.Tx) error {
		c := tx.Bucket(entriesBucket).Cursor()
		for index := first; ; index++ {
			key, _ := c.Seek(binary.BigEndian.AppendUint64(nil, index))
			if key == nil || binary.BigEndian.Uint64(key) > last {
				return nil
			}
			index = binary.BigEndian.Uint64(key)
			if err := c.Delete(); err != nil {
				return err
			}
		}
	})
}

// trialBucket exists only during tryWrite.
var trialBucket = []byte("trial")

// tryWrite stores size bytes, and deletes them again. Their pages are then free for entries.
func (b *boltLog) tryWrite(size int) error {
	filler := make([]byte, size)
	_, _ = rand.Read(filler) // never fails; a file system may compress zeros
	err := b.db.Update(func(tx *bolt.Tx) error {
		bucket, err := tx.CreateBucketIfNotExists(trialBucket)
		if err != nil {
			return err
		}
		return bucket.Put(trialBucket, filler)
	})
	if err != nil {
		return err
	}
	return b.db.Update(func(tx *bolt.Tx) error { return tx.DeleteBucket(trialBucket) })
}

// An entry is encoded as term (8 bytes), time of appending (8, ns since 1970), type (1),
// length of the extensions (4), extensions, and data.
const entryHead = 8 + 8 + 1 + 4

func encodeEntry(log *raft.Log) []byte {
	out := make([]byte, 0, entryHead+len(log.Extensions)+len(log.Data))
	out = binary.BigEndian.AppendUint64(out, log.Term)
	appended := int64(0)
	if !log.AppendedAt.IsZero() {
		appended = log.AppendedAt.UnixNano()
	}
	out = binary.BigEndian.AppendUint64(out, uint64(appended))
	out = append(out, byte(log.Type))
	out = binary.BigEndian.AppendUint32(out, uint32(len(log.Extensions)))
	out = append(out, log.Extensions...)
	return append(out, log.Data...)
}

// decodeEntry copies from value, which is valid only during a bbolt transaction.
func decodeEntry(index uint64, value []byte, log *raft.Log) error {
	if len(value) < entryHead {
		return fmt.Errorf("log entry %d is cut short", index)
	}
	*log = raft.Log{Index: index, Term: binary.BigEndian.Uint64(value), Type: raft.LogType(value[16])}
	if appended := int64(binary.BigEndian.Uint64(value[8:])); appended != 0 {
		log.AppendedAt = time.Unix(0, appended)
	}
	extensions := uint64(binary.BigEndian.Uint32(value[17:]))
	rest := value[entryHead:]
	if extensions > uint64(len(rest)) {
		return fmt.Errorf("log entry %d is cut short", index)
	}
	log.Extensions = append([]byte(nil), rest[:extensions]...) // nil if empty
	log.Data = append([]byte(nil), rest[extensions:]...)
	return nil
}

func (b *boltLog) Set(key, value []byte) error {
	return b.db.Update(func(tx *bolt.Tx) error { return tx.Bucket(stableBucket).Put(key, value) })
}

// Get returns an empty value for a key that was never set.
func (b *boltLog) Get(key []byte) (value []byte, err error) {
	err = b.db.View(func(tx *bolt.Tx) error {
		value = append(value, tx.Bucket(stableBucket).Get(key)...)
		return nil
	})
	return value, err
}

func (b *boltLog) SetUint64(key []byte, value uint64) error {
	return b.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

func (b *boltLog) GetUint64(key []byte) (uint64, error) {
	value, err := b.Get(key)
	switch {
	case err != nil || len(value) == 0:
		return 0, err
	case len(value) != 8:
		return 0, fmt.Errorf("%s is not a number in the Raft log", key)
	}
	return binary.BigEndian.Uint64(value), nil
}
