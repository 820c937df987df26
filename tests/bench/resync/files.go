package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
)

// extent is a range of a file, in bytes.
type extent struct{ offset, length int64 }

// noise returns the endless random bytes that belong to a seed.
func noise(seed int) io.Reader { return rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, seed))) }

// writeNoise fills an extent with a seed's bytes, and flushes the file.
func writeNoise(ctx context.Context, path string, e extent, seed int) error {
	return withFile(path, os.O_WRONLY|os.O_CREATE, func(f *os.File) error {
		source, buffer := noise(seed), make([]byte, mib)
		for done := int64(0); done < e.length; done += mib {
			if err := ctx.Err(); err != nil {
				return err
			}
			piece := buffer[:min(mib, e.length-done)]
			_, _ = source.Read(piece) // never fails
			if _, err := f.WriteAt(piece, e.offset+done); err != nil {
				return err
			}
		}
		return f.Sync()
	})
}

// checkNoise fails unless an extent has a seed's bytes.
func checkNoise(path string, e extent, seed int) error {
	return withFile(path, os.O_RDONLY, func(f *os.File) error {
		got, want := sha256.New(), sha256.New()
		if _, err := io.Copy(got, io.NewSectionReader(f, e.offset, e.length)); err != nil {
			return err
		}
		_, _ = io.CopyN(want, noise(seed), e.length) // never fails
		if string(got.Sum(nil)) != string(want.Sum(nil)) {
			return fmt.Errorf("%s lacks the flushed change at byte %d", path, e.offset)
		}
		return nil
	})
}

func withFile(path string, flags int, use func(*os.File) error) error {
	f, err := os.OpenFile(path, flags, 0o600)
	if err != nil {
		return err
	}
	err = use(f)
	return errors.Join(err, f.Close())
}
