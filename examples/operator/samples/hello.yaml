apiVersion: example.com/v1
kind: Greeter
metadata:
  name: hello
spec:
  text: Good morning
  replicas: 1
