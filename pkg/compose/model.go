package compose

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/orch-dev/orch/pkg/api"
)

// loadModel lets compose-go parse, merge and complete the files. The scan has already
// checked them. An error that only compose-go finds gets its line from the path in its
// text.
func loadModel(ctx context.Context, stack string, sources []Source, opts Options, files *scan) (*types.Project, error) {
	details := types.ConfigDetails{WorkingDir: opts.WorkingDir, Environment: opts.Env}
	for i, s := range sources {
		details.ConfigFiles = append(details.ConfigFiles, types.ConfigFile{Filename: s.Name, Content: s.Content, Config: files.configs[i]})
	}
	var profiles []string
	for _, p := range strings.Split(opts.Env["COMPOSE_PROFILES"], ",") {
		if p = strings.TrimSpace(p); p != "" {
			profiles = append(profiles, p)
		}
	}
	if len(profiles) == 0 {
		profiles = []string{""} // as in docker compose, the empty profile is the default one
	}
	var model *types.Project
	hasVariables := files.hasSecretVariables()
	_, err := overheard.to(func() (err error) { // the scan has reported unset variables
		model, err = loader.LoadWithContext(ctx, details, func(o *loader.Options) {
			o.SetProjectName(stack, true)
			o.Profiles = profiles
			o.SkipConsistencyCheck = true   // the conversion checks, with line numbers
			o.SkipResolveEnvironment = true // done below, with line numbers
			o.SkipResolveLabels = true
			if hasVariables {
				numberSources(o)
			}
		})
		if err != nil || opts.Enable == "" {
			return err
		}
		model, err = model.WithProfiles(slices.Concat(profiles, model.DisabledServices[opts.Enable].Profiles, model.DisabledJobs[opts.Enable].Profiles))
		return err
	})
	if err != nil {
		return nil, files.refusal(files.modelProblems(err))
	}
	jobsAsServices(model)
	if hasVariables {
		mergeSecrets(model)
	}
	files.confirmResets(model)
	for _, name := range api.SortedKeys(model.Services) {
		service := model.Services[name]
		files.envFiles("services."+name, stack+"_"+name, &service, model.Environment)
		files.labelFiles("services."+name, &service)
		model.Services[name] = service
		if files.size.isExceeded() {
			return nil, files.refusal(files.problems)
		}
	}
	return model, nil
}

func cannotRead(file, dir string, err error) string {
	if rel, relErr := filepath.Rel(dir, file); relErr == nil && !strings.HasPrefix(rel, "..") {
		file = rel
	}
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		err = path.Err
	}
	return fmt.Sprintf("cannot read %s: %v", file, err)
}

const noServices = "there are no services"

var (
	// modelPath matches a path such as services.web.image or services[web].image in an
	// error's text.
	modelPath = regexp.MustCompile(`'?\b(?:services|jobs|networks|volumes|secrets|configs)(?:\.[^\s.:'\[]+|\.?\[[^\]]*\])*'?`)
	// modelNoise matches prefixes of compose-go's messages.
	modelNoise = regexp.MustCompile(`^(validating [^:]*: |error while interpolating |failed to parse [^:]*: )`)
	modelIndex = regexp.MustCompile(`\.?\[([^\]]*)\]|\.(\d+)\b`)
	modelValue = regexp.MustCompile("(?s) `.*`") // the YAML parser quotes values
	modelParse = regexp.MustCompile(`strconv\.\w+: parsing ("[^"]*"): .*`)
)

// modelProblems converts an error of compose-go to problems, with places if the error names
// a path.
func (s *scan) modelProblems(err error) (problems []Problem) {
	if list, ok := err.(interface{ Unwrap() []error }); ok { // of errors.Join
		for _, one := range list.Unwrap() {
			problems = append(problems, s.modelProblems(one)...)
		}
		return problems
	}
	text := err.Error()
	lines := []string{text}
	if _, list, ok := strings.Cut(text, "decoding failed due to the following error(s):"); ok {
		lines = strings.Split(strings.TrimSpace(list), "\n")
		slices.Sort(lines)
	}
	if text == "empty compose file" {
		lines = []string{"services: " + noServices}
	}
	for _, line := range lines {
		line = modelNoise.ReplaceAllString(strings.TrimSpace(line), "")
		path, rest := cutModelPath(line)
		message := plainWords(strings.TrimLeft(rest, ": "))
		path = showPath(path)
		if job, ok := strings.CutPrefix(path, "jobs."); ok {
			path = "services." + job
		}
		if path == "" {
			path, message = s.placeless(line, message)
		}
		problems = append(problems, s.problemAt(path, message, s.blame(path, formOf(message))))
	}
	return problems
}

// cutModelPath takes the first modelPath out of a message. A directory or file named services or volumes is none.
func cutModelPath(line string) (path, rest string) {
	for _, at := range modelPath.FindAllStringIndex(line, -1) {
		before, after := line[:at[0]], line[at[1]:]
		if word := before[strings.LastIndexAny(before, " \n")+1:]; !strings.ContainsAny(word, `/\`) {
			return line[at[0]:at[1]], before + after
		}
	}
	return "", line
}

var (
	modelExtends = regexp.MustCompile(`^cannot extend service "([^"]*)" in [^:]*: `)
	modelCircle  = regexp.MustCompile(`(\S+) in `)
)

// placeless finds a path for an error without one. It uses the service that the error names, or else the
// value that the error quotes.
func (s *scan) placeless(line, message string) (path, rest string) {
	if m := modelExtends.FindStringSubmatch(line); m != nil {
		path, message = "services."+m[1]+".extends", strings.TrimPrefix(message, m[0])
		if _, long := s.read[path+".service"]; long {
			path += ".service"
		}
		return path, message
	}
	if circle, ok := strings.CutPrefix(line, "Circular reference:"); ok {
		var names []string
		for _, m := range modelCircle.FindAllStringSubmatch(circle, -1) {
			names = append(names, m[1])
		}
		last := len(names) - 1
		names = names[slices.Index(names, names[last]):last] // omit the names before the circle
		first := slices.Index(names, slices.Min(names))
		names = slices.Concat(names[first:], names[:first+1])
		return "services." + names[0] + ".extends", "services extend each other: " + strings.Join(names, " -> ")
	}
	return s.quoted(line), message
}

// formOf says how to write what a message asks for.
func formOf(message string) string {
	switch message {
	case "cannot override":
		return "write it in the same form as in the file before: both as a list, for instance"
	case "must be a list":
		return "write each item on a line of its own, after a dash"
	case "must be a mapping":
		return "write NAME: VALUE on a line of its own"
	}
	return ""
}

// showPath converts compose-go's path to the form that the scan uses: [INDEX] for list
// items, .KEY for everything else.
func showPath(path string) string {
	path = strings.TrimRight(strings.Trim(path, "'"), ".")
	return modelIndex.ReplaceAllStringFunc(path, func(part string) string {
		key := strings.Trim(part, ".[]")
		switch {
		case key == "":
			return ""
		case strings.Trim(key, "0123456789") == "":
			return "[" + key + "]"
		}
		return "." + key
	})
}

func plainWords(message string) string {
	message = strings.TrimPrefix(message, "failed to cast to expected type: ")
	if strings.HasPrefix(message, "invalid interpolation format") { // followed by the value, which may be secret
		return noVariable + "; " + doubleDollar
	}
	message = modelValue.ReplaceAllString(message, "")
	message = modelParse.ReplaceAllString(message, "$1 is not a number")
	message = strings.Replace(message, "must be a array", "must be a list", 1)
	message = strings.Replace(message, "must be a null", "must be text or a list", 1) // of several types, the schema names the first
	if message == "unexpected type map[string]interface {}" {
		message = "this list contains strings, not mappings; write NAME=VALUE"
	}
	if value, ok := strings.CutPrefix(message, "time: invalid duration "); ok {
		message = value + " is not a duration; write for example 10s or 1m30s"
	}
	return strings.TrimSpace(message)
}
