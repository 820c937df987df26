// Command compose reads public compose files with orch's own code, and prints which of them orch
// refuses and why. It plans the deploys of the others, and counts the questions that a user gets.
//
// It fails if a file that files.txt lists as parsed is refused, or gets a question that the list lacks. It also fails
// if the same deploy again, or one with new tags of the images, gets any question, and if too many files plan only on one node.
//
// The files come from snapshots of their repositories:
//
//	git clone --mirror URL-OF/OWNER/NAME DIR/OWNER+NAME
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
)

// options are the command's flags.
type options struct {
	snapshots string
	list      string
	only      string
	choose    bool
	update    bool
	warnings  bool
	questions bool
}

func main() {
	var opt options
	flag.StringVar(&opt.snapshots, "snapshots", "", "`directory` with the repositories, each as OWNER+NAME")
	flag.StringVar(&opt.list, "list", "tests/compose/files.txt", "`file` with the repositories, commits, paths and expected results")
	flag.StringVar(&opt.only, "only", "", "read only files with this `text` in OWNER/NAME/PATH, and print all that orch says about them")
	flag.BoolVar(&opt.choose, "choose", false, "choose the files anew from the newest commits of the list's repositories")
	flag.BoolVar(&opt.update, "update", false, "write the results into the list")
	flag.BoolVar(&opt.warnings, "warnings", false, "print each warning, and how many files get one about each key")
	flag.BoolVar(&opt.questions, "questions", false, "print each question, and each refusal of the planner")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, opt, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "compose:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, opt options, out io.Writer) error {
	if opt.snapshots == "" {
		return errors.New("name the directory with the repositories: -snapshots DIR; get each with git clone --mirror, as DIR/OWNER+NAME")
	}
	text, err := os.ReadFile(opt.list)
	if err != nil {
		return err
	}
	head, list, err := readList(text)
	if err != nil {
		return fmt.Errorf("%s: %w", opt.list, err)
	}
	if opt.choose {
		if err := chooseAll(ctx, opt.snapshots, list); err != nil {
			return err
		}
		return os.WriteFile(opt.list, writeList(head, list), 0o644)
	}
	r := newReport(opt)
	for i := range list {
		if err := checkRepository(ctx, opt, &list[i], r); err != nil {
			return err
		}
	}
	if opt.update {
		if err := os.WriteFile(opt.list, writeList(head, list), 0o644); err != nil {
			return err
		}
	}
	return r.print(out)
}

func chooseAll(ctx context.Context, dir string, list []repository) error {
	seen := map[[32]byte]bool{}
	for i := range list {
		s, err := open(dir, list[i].name)
		if err != nil {
			return err
		}
		head, err := s.git(ctx, nil, "rev-parse", "HEAD")
		if err != nil {
			return err
		}
		list[i].commit = strings.TrimSpace(string(head))
		if list[i].files, err = choose(ctx, s, seen); err != nil {
			return err
		}
	}
	return nil
}

// checkRepository reads a repository's files and notes the results in r. With opt.update it also puts
// them into the list.
func checkRepository(ctx context.Context, opt options, in *repository, r *report) error {
	wanted := func(f entry) bool { return strings.Contains(in.name+"/"+f.path, opt.only) }
	any := false
	for _, f := range in.files {
		any = any || wanted(f)
	}
	if !any {
		return nil
	}
	s, err := open(opt.snapshots, in.name)
	if err != nil {
		return err
	}
	s.commit = in.commit
	dir, _, err := layOut(ctx, s)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	for i, f := range in.files {
		if !wanted(f) {
			continue
		}
		o, err := check(ctx, filepath.Join(dir, f.path))
		if err != nil {
			return fmt.Errorf("%s/%s: %w", in.name, f.path, err)
		}
		if o.project != nil {
			o.asked = ask(o.project)
			r.threeNodes.add(in.name+"/"+f.path, o.project, dir)
		}
		r.add(in.name, f, o)
		if opt.update {
			in.files[i].result = o.result()
			in.files[i].questions = o.asked.words()
		}
	}
	return nil
}
