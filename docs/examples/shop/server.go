// A highly available server. docs/high-availability.md describes its routes and settings.
package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"
)

var (
	socket   = env("SHOP_SOCKET", "/run/sotto-app/app.sock")
	store    = env("SHOP_STORE", "/srv/shop") // stands in for a shared database
	port     = env("SHOP_PORT", "8080")
	ttl      = env("SHOP_TTL", "10")
	itemPath = regexp.MustCompile(`^/items/[\w-]{1,64}$`)
	sotto    = http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
		Dial: func(_, _ string) (net.Conn, error) { return net.Dial("unix", socket) }}}

	mu      sync.Mutex
	cache   map[string]entry // nil while there is no subscription
	changed sync.Map         // the keys that are not yet published
)

type entry struct {
	value  []byte
	expiry time.Time
}

func env(name, fallback string) string {
	if value := os.Getenv(name); value != "" {
		return value
	}
	return fallback
}

// call sends a request to sottod, and decodes the response's data into result.
func call(method, route, body string, result any) error {
	request, _ := http.NewRequest(method, "http://sotto/v1/"+route, strings.NewReader(body))
	response, err := sotto.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		var refusal problem
		json.NewDecoder(response.Body).Decode(&refusal)
		return refusal
	}
	return json.NewDecoder(response.Body).Decode(&struct{ Data any }{result})
}

type problem struct{ Code, Detail string }

func (p problem) Error() string { return p.Code + ": " + p.Detail }

// repeat runs step until ctx ends. It logs errors, except that another server leads.
func repeat(ctx context.Context, step func() error) {
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		err := step()
		if refusal, _ := err.(problem); err != nil && refusal.Code != "LOCK_HELD" {
			log.Print(err)
			time.Sleep(500 * time.Millisecond)
		}
	}
}

// lead runs the job for as long as this process has the lease.
func lead(ctx context.Context) error {
	var lease struct {
		Token  uint64
		Handle string
		ValidS float64 `json:"valid_s"`
	}
	sent := time.Now() // the lease counts from the request, not from the response
	request := `{"name": "shop-leader", "wait_s": 1, "ttl_s": ` + ttl + `}`
	if err := call("POST", "leases/acquire", request, &lease); err != nil {
		return err
	}
	handle := func() string { return fmt.Sprintf(`{"handle": %q}`, lease.Handle) }
	defer func() { call("POST", "leases/release", handle(), nil) }()
	for ctx.Err() == nil && lease.ValidS-time.Since(sent).Seconds() > 1 { // a job may take 1 s
		fmt.Println("job ran with token", lease.Token)
		time.Sleep(250 * time.Millisecond)
		if now := time.Now(); now.Sub(sent).Seconds() > lease.ValidS/5 {
			if call("POST", "leases/renew", handle(), &lease) == nil {
				sent = now
			}
		}
	}
	return nil
}

// connect registers the service, and then applies invalidations until the connection ends.
func connect() error {
	service := `{"name": "shop", "check": {"http": "/healthz"}, "port": ` + port + `}`
	if err := call("POST", "services", service, nil); err != nil {
		return err
	}
	defer func() { mu.Lock(); cache = nil; mu.Unlock() }()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	silence := time.AfterFunc(35*time.Second, cancel)
	request, _ := http.NewRequestWithContext(ctx, "GET", "http://sotto/v1/topics/shop-cache", nil)
	response, err := sotto.Transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	for frames := bufio.NewReader(response.Body); ; silence.Reset(35 * time.Second) {
		line, err := frames.ReadString('\n')
		kind, sender, size, key := "", "", int64(0), new(strings.Builder)
		if fmt.Sscan(line, &kind, &sender, &size); kind == "message" && err == nil {
			_, err = io.CopyN(key, frames, size) // the final newline is read as an empty line
		}
		if err != nil || response.StatusCode != http.StatusOK {
			return fmt.Errorf("the subscription ended: %v %s", err, line)
		}
		mu.Lock()
		if kind == "ready" || cache != nil && (kind == "gap" || key.String() == "*") {
			cache = map[string]entry{}
		}
		delete(cache, key.String())
		mu.Unlock()
	}
}

// publish sends the changed keys. After a failure, the next call sends the key again.
func publish() (err error) {
	changed.Range(func(key, _ any) bool {
		changed.Delete(key)
		if err = call("POST", "topics/shop-cache", key.(string), nil); err != nil {
			changed.Store(key, true)
		}
		return err == nil
	})
	return err
}

func get(key string) (value []byte, source string, err error) {
	mu.Lock() // no invalidation can come between the read and the insert
	defer mu.Unlock()
	if cached := cache[key]; time.Now().Before(cached.expiry) {
		return cached.value, "cache", nil
	}
	if value, err = os.ReadFile(store + "/" + key); err == nil && cache != nil {
		cache[key] = entry{value, time.Now().Add(2 * time.Minute)}
	}
	return value, "store", err
}

func put(key string, body io.Reader) error {
	value, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	var id [8]byte
	rand.Read(id[:])
	staged := fmt.Sprintf("%s/.staged-%x", store, id) // no reader may see a partial value
	if err := os.WriteFile(staged, value, 0o666); err != nil {
		return err
	}
	mu.Lock()
	defer mu.Unlock()
	delete(cache, key)
	defer changed.Store(key, true) // after the write, so that other servers reload the new value
	return os.Rename(staged, store+"/"+key)
}

func serve(w http.ResponseWriter, r *http.Request) {
	var err error
	switch key := strings.TrimPrefix(r.URL.Path, "/items/"); {
	case r.URL.Path == "/healthz":
	case r.URL.Path == "/peers":
		var peers []map[string]any
		err = call("GET", "services?name=shop", "", &peers)
		for _, peer := range peers {
			fmt.Fprintln(w, peer["member"], peer["address"], peer["port"])
		}
	case !itemPath.MatchString(r.URL.Path):
		err = os.ErrNotExist
	case r.Method == "PUT":
		err = put(key, r.Body)
	default:
		value, source, readErr := get(key)
		if err = readErr; err == nil {
			fmt.Fprintf(w, "%s (from the %s)\n", value, source)
		}
	}
	if os.IsNotExist(err) {
		http.Error(w, "not found", http.StatusNotFound)
	} else if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}

func main() {
	listener, err := net.Listen("tcp", ":"+port)
	if err != nil {
		log.Fatal(err)
	}
	server := http.Server{Handler: http.HandlerFunc(serve)}
	go server.Serve(listener)
	changed.Store("*", true) // the previous process may have crashed before it could publish
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	go repeat(ctx, connect)
	released := make(chan struct{})
	go func() { repeat(ctx, func() error { return lead(ctx) }); close(released) }()
	repeat(ctx, publish)
	<-released
	server.Shutdown(context.Background())
	if err := publish(); err != nil {
		log.Print(err)
	}
}
