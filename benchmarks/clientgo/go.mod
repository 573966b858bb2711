module minik8s/benchmarks/clientgo

go 1.25.0

require (
	k8s.io/api v0.35.1
	k8s.io/apimachinery v0.35.1
	k8s.io/client-go v0.35.1
)
