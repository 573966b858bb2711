// Command clientgo measures an API server through client-go with its defaults, as an operator uses it: protobuf where
// the server offers it, HTTP/2 where the server offers it, streaming lists, gzip, and every response decoded.
//
//	go mod tidy && CGO_ENABLED=0 go build
//	./clientgo -kubeconfig FILE -namespace NAME [-in-flight 32] [-seconds 2] [-pod FILE] [-pids 1,2] WORKLOAD
//
// It prints one line of JSON. benchmarks/api.py prepares the servers and runs it. Set DISABLE_HTTP2=1 or
// KUBE_FEATURE_WatchListClient=false to see what HTTP/2 or streaming lists contribute.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	coreinformers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
)

var (
	kubeconfig = flag.String("kubeconfig", os.Getenv("KUBECONFIG"), "the cluster to measure")
	namespace  = flag.String("namespace", "default", "where the objects are")
	inFlight   = flag.Int("in-flight", 1, "concurrent workers")
	seconds    = flag.Float64("seconds", 2, "how long to measure; with 0, each worker runs once, without a warm-up")
	podFile    = flag.String("pod", "", "the JSON of the pod to create and update")
	pids       = flag.String("pids", "", "processes whose CPU time is reported, separated by commas")
)

const (
	workloads       = "informer, operator, list, get, create, update, create-custom, apply-custom, watch and dead-connection"
	warmUp          = 200 * time.Millisecond
	operatorWatches = 50
	ticksPerSecond  = 100 // USER_HZ
)

var (
	ctx         = context.Background()
	widgets     = schema.GroupVersionResource{Group: "example.com", Version: "v1", Resource: "widgets"}
	runID       = strconv.FormatInt(time.Now().UnixNano(), 36)
	sequence    atomic.Int64
	connections atomic.Int64
	lastDialed  atomic.Pointer[net.TCPConn]
	dialer      = net.Dialer{Timeout: 30 * time.Second, KeepAlive: 30 * time.Second} // client-go's own
)

// An operation is one unit of a workload, which one worker repeats.
type operation func() error

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func uniqueName() string {
	return fmt.Sprintf("%s-%d", runID, sequence.Add(1))
}

// newConfig returns a client configuration without rate limits. Each has connections of its own.
func newConfig() *rest.Config {
	config := must(clientcmd.BuildConfigFromFlags("", *kubeconfig))
	config.QPS = -1
	config.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		connections.Add(1)
		connection, err := dialer.DialContext(ctx, network, address)
		if err == nil {
			lastDialed.Store(connection.(*net.TCPConn))
		}
		return connection, err
	}
	return config
}

func readPod() *corev1.Pod {
	var pod corev1.Pod
	if err := json.Unmarshal(must(os.ReadFile(*podFile)), &pod); err != nil {
		log.Fatal(err)
	}
	return &pod
}

func newWidget(name string) *unstructured.Unstructured {
	return &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": widgets.GroupVersion().String(),
		"kind":       "Widget",
		"metadata":   map[string]any{"name": name},
		"spec":       map[string]any{"replicas": int64(3), "revision": uniqueName()},
	}}
}

type informerConstructor func(kubernetes.Interface, string, time.Duration, cache.Indexers) cache.SharedIndexInformer

// syncInformers starts count informers, waits until all have synced, and stops them.
func syncInformers(client kubernetes.Interface, newInformer informerConstructor, count int) error {
	running, stop := context.WithTimeout(ctx, time.Minute)
	defer stop()
	var informers []cache.SharedInformer
	for range count {
		informer := newInformer(client, *namespace, 0, cache.Indexers{})
		informers = append(informers, informer)
		go informer.RunWithContext(running)
	}
	for _, informer := range informers {
		for !informer.HasSynced() { // cache.WaitForCacheSync looks only every 100 ms
			if running.Err() != nil {
				return errors.New("an informer did not sync")
			}
			time.Sleep(time.Millisecond)
		}
	}
	return nil
}

// watchConfigMaps starts a watch that begins with the next change.
func watchConfigMaps(client kubernetes.Interface) <-chan watch.Event {
	configMaps := client.CoreV1().ConfigMaps(*namespace)
	revision := must(configMaps.List(ctx, metav1.ListOptions{})).ResourceVersion
	return must(configMaps.Watch(ctx, metav1.ListOptions{ResourceVersion: revision})).ResultChan()
}

// newDelivery returns an operation that updates a ConfigMap, and waits for the event on each of many watches.
func newDelivery(client kubernetes.Interface) operation {
	configMaps := client.CoreV1().ConfigMaps(*namespace)
	configMap := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: uniqueName()}}
	must(configMaps.Create(ctx, configMap, metav1.CreateOptions{}))
	var watches []<-chan watch.Event
	for range operatorWatches {
		watches = append(watches, watchConfigMaps(client))
	}
	return func() error {
		configMap.Data = map[string]string{"revision": uniqueName()}
		must(configMaps.Update(ctx, configMap, metav1.UpdateOptions{}))
		for _, events := range watches {
			if event := <-events; event.Type != watch.Modified {
				return fmt.Errorf("a watch ended or failed: %v", event)
			}
		}
		return nil
	}
}

// dropPackets makes the kernel discard all that arrives for a connection, as if the server had lost its power.
func dropPackets(connection *net.TCPConn) (err error) {
	acceptNothing := []syscall.SockFilter{{Code: syscall.BPF_RET | syscall.BPF_K}}
	attach := func(fd uintptr) { err = syscall.AttachLsf(int(fd), acceptNothing) }
	return errors.Join(must(connection.SyscallConn()).Control(attach), err)
}

// newOperation prepares one worker of a workload.
func newOperation(workload string, client kubernetes.Interface, custom dynamic.ResourceInterface) operation {
	pods := client.CoreV1().Pods(*namespace)
	switch workload {
	case "informer":
		return func() error { return syncInformers(client, coreinformers.NewPodInformer, 1) }
	case "operator":
		return func() error {
			operator := kubernetes.NewForConfigOrDie(newConfig())
			if _, err := operator.ServerVersion(); err != nil { // an operator's first connection is for discovery
				return err
			}
			return syncInformers(operator, coreinformers.NewConfigMapInformer, operatorWatches)
		}
	case "list":
		return func() error {
			_, err := pods.List(ctx, metav1.ListOptions{})
			return err
		}
	case "get":
		return func() error {
			_, err := pods.Get(ctx, "pod-7", metav1.GetOptions{})
			return err
		}
	case "create":
		pod := readPod()
		return func() error {
			pod.Name = uniqueName()
			_, err := pods.Create(ctx, pod, metav1.CreateOptions{})
			return err
		}
	case "update":
		pod := readPod()
		pod.Name = uniqueName()
		pod = must(pods.Create(ctx, pod, metav1.CreateOptions{}))
		return func() (err error) {
			pod.Labels["revision"] = uniqueName()
			pod, err = pods.Update(ctx, pod, metav1.UpdateOptions{})
			return err
		}
	case "create-custom":
		return func() error {
			_, err := custom.Create(ctx, newWidget(uniqueName()), metav1.CreateOptions{})
			return err
		}
	case "apply-custom":
		name := uniqueName()
		return func() error {
			_, err := custom.Apply(ctx, name, newWidget(name), metav1.ApplyOptions{FieldManager: "benchmark"})
			return err
		}
	case "watch":
		return newDelivery(client)
	case "dead-connection":
		events := watchConfigMaps(client)
		return func() error {
			if err := dropPackets(lastDialed.Load()); err != nil {
				return err
			}
			for range events { // until client-go gives up
			}
			return nil
		}
	}
	log.Fatalf("unknown workload %q; there are %s", workload, workloads)
	return nil
}

// run repeats the operations side by side for a duration, each at least once, and returns their sorted latencies.
func run(operations []operation, duration time.Duration) []time.Duration {
	latencies := make([][]time.Duration, len(operations))
	deadline := time.Now().Add(duration)
	var workers sync.WaitGroup
	for worker, operate := range operations {
		workers.Go(func() {
			for len(latencies[worker]) == 0 || time.Now().Before(deadline) {
				began := time.Now()
				if err := operate(); err != nil {
					log.Fatal(err)
				}
				latencies[worker] = append(latencies[worker], time.Since(began))
			}
		})
	}
	workers.Wait()
	return slices.Sorted(slices.Values(slices.Concat(latencies...)))
}

// cpuSeconds returns the CPU time that each process of -pids has used, followed by this program's.
func cpuSeconds() []float64 {
	var used []float64
	for _, pid := range strings.Fields(strings.ReplaceAll(*pids, ",", " ") + " self") {
		stat := string(must(os.ReadFile("/proc/" + pid + "/stat")))
		columns := strings.Fields(stat[strings.LastIndex(stat, ")")+1:])
		ticks := must(strconv.Atoi(columns[11])) + must(strconv.Atoi(columns[12]))
		used = append(used, float64(ticks)/ticksPerSecond)
	}
	return used
}

func main() {
	flag.Parse()
	utilruntime.ErrorHandlers = nil // stopping an informer logs an error
	config := newConfig()
	client := kubernetes.NewForConfigOrDie(config)
	custom := dynamic.NewForConfigOrDie(config).Resource(widgets).Namespace(*namespace)
	var operations []operation
	for range *inFlight {
		operations = append(operations, newOperation(flag.Arg(0), client, custom))
	}
	if *seconds > 0 {
		run(operations, warmUp)
	}

	connections.Store(0)
	cpuBefore := cpuSeconds()
	began := time.Now()
	latencies := run(operations, time.Duration(*seconds*float64(time.Second)))
	elapsed := time.Since(began)
	cpu := cpuSeconds()
	for process := range cpu {
		cpu[process] -= cpuBefore[process]
	}

	fmt.Println(string(must(json.Marshal(map[string]any{
		"count":       len(latencies),
		"rate":        float64(len(latencies)) / elapsed.Seconds(),
		"p50":         latencies[len(latencies)/2].Seconds() * 1000,
		"connections": connections.Load(),
		"cpu":         cpu,
	}))))
}
