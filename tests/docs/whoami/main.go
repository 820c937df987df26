// Command whoami stands in for the image traefik/whoami, which the docs deploy: it
// answers with the first lines that the original answers with. With a URL as its last argument, it prints what
// that server answers, like curl. Under the name healthcheck.sh, it stands in for MariaDB's check. With WHOAMI_DATA, it
// writes that file at its start, as a program that fills its volume.
package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
)

func main() {
	if os.Args[0] == "healthcheck.sh" {
		return
	}
	if len(os.Args) > 1 {
		if err := fetch(os.Args[len(os.Args)-1]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	if name := os.Getenv("WHOAMI_DATA"); name != "" {
		if err := os.WriteFile(name, []byte("data\n"), 0o600); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
	http.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		if name := os.Getenv("WHOAMI_NAME"); name != "" {
			fmt.Fprintln(w, "Name:", name)
		}
		hostname, _ := os.Hostname()
		fmt.Fprintln(w, "Hostname:", hostname)
		fmt.Fprintln(w, "RemoteAddr:", r.RemoteAddr)
	})
	fmt.Println("Starting up on port 80")
	fmt.Fprintln(os.Stderr, http.ListenAndServe(":80", nil))
	os.Exit(1)
}

func fetch(url string) error {
	response, err := http.Get(url)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	_, err = io.Copy(os.Stdout, response.Body)
	return err
}
