# $URL is the identity server. Each entry of `issuers` gets the URL $URL/NAME, its CA, and by default the audience minik8s.
issuers:
  claims:
    claimValidationRules: [{claim: tenant, requiredValue: us}]
    claimMappings:
      username: {claim: sub, prefix: "a:"}
      groups: {claim: groups, prefix: "g:"}
      uid: {claim: id}
  email:
    issuer: {audiences: [minik8s, second], audienceMatchPolicy: MatchAny, discoveryURL: $URL/email/discovery}
    claimMappings:
      username: {claim: email, prefix: ""}
      groups: {claim: groups, prefix: ""}
  cel:
    claimValidationRules:
    - {expression: "claims.tenant == 'us'", message: wrong tenant}
    - {expression: "!has(claims.nbf) || claims.exp - claims.nbf <= 86400"}
    claimMappings:
      username: {expression: claims.name}
      groups: {expression: "has(claims.roles) ? claims.roles.split(',').map(role, role) : claims.?groups.orValue([])"}
      uid: {expression: claims.id}
      extra:
      - {key: example.com/site, valueExpression: "claims.?site.orValue('')"}
      - {key: example.com/escaped, valueExpression: "claims.?org.?a__dash__b.orValue('')"}
      - {key: example.com/indexed, valueExpression: "claims[?'a.b/c'].orValue('')"}
      - {key: example.com/split, valueExpression: "has(claims.csv) ? claims.csv.split(',') : []"}
      - {key: example.com/half, valueExpression: "has(claims.level) ? string(claims.level / 2.0) : ''"}
      - {key: example.com/teams, valueExpression: "dyn(claims.?teams.orValue([])).filter(t, t != {'name': 'x'} && size(t) > 0).map(t, t.name)"}
    userValidationRules:
    - {expression: "!user.username.startsWith('system:')", message: reserved}
    - {expression: "user.groups.all(group, !group.startsWith('system:'))"}
    - {expression: "user.uid != '0' && !('moon' in user.extra[?'example.com/site'].orValue([]))"}

anonymous: {enabled: true, conditions: [{path: /readyz}, {path: /version}]}
paths: [/readyz, "/readyz?verbose", /readyz/, /readyz/ping, /READYZ, /healthz, /livez, /version, /version/, /api]

# Each token has these claims, changed by its line. exp, nbf and iat count from now.
# `without` removes a claim; alg, kid and signer say how it is signed.
claims: {aud: minik8s, exp: 3600, sub: jane, name: jane, id: "7", tenant: us, email: jane@example.com}
tokens:
  unknown: [{}]
  claims/: [{}]
  claims: [
    {}, {alg: RS256}, {alg: RS512}, {alg: PS256}, {alg: HS256}, {alg: none}, {signer: stranger},
    {kid: ""}, {kid: "", alg: RS256}, {kid: unknown}, {kid: rsa},
    {exp: -5}, {exp: 3600.5}, {exp: soon}, {exp: []}, {without: exp}, {nbf: -5}, {nbf: 30}, {nbf: 900}, {iat: 900},
    {aud: second}, {aud: [second, minik8s]}, {aud: []}, {aud: 1}, {without: aud}, {without: iss},
    {sub: 1}, {sub: ""}, {sub: null}, {sub: zoë}, {without: sub}, {id: 7}, {id: ""}, {without: id},
    {groups: [a, b]}, {groups: a}, {groups: ""}, {groups: []}, {groups: null}, {groups: [a, 1]}, {groups: {}}, {groups: false},
    {tenant: them}, {tenant: [us]}, {without: tenant}, {jti: x}, {jti: ""}, {jti: 1}]
  email: [
    {}, {aud: second}, {aud: third}, {without: sub}, {without: email}, {email: ""},
    {email_verified: true}, {email_verified: false}, {email_verified: "true"}, {email_verified: null},
    {groups: ["system:authenticated", a]}]
  cel: [
    {}, {name: ""}, {name: 1}, {name: null}, {without: name}, {name: "system:admin"}, {id: 7}, {id: "0"}, {id: ""},
    {tenant: them}, {tenant: 1}, {without: tenant}, {nbf: -5}, {nbf: -90000},
    {roles: "a,,b"}, {roles: ""}, {roles: [a]}, {roles: "a,system:masters"},
    {groups: a}, {groups: [a, ""]}, {groups: null}, {groups: [1]}, {groups: {}},
    {site: north}, {site: [north, south]}, {site: moon}, {site: null}, {site: true},
    {org: {a-b: c}}, {a.b/c: d}, {csv: "a,b"}, {level: 3}, {level: "3"}, {teams: [{name: a}, {name: x}, {}]}, {jti: x}]

# Each file is a valid one with one issuer, in which a line replaces fields of the section that it stands under.
# A string is appended to the file.
files:
  document: [
    {}, {jwt: []}, {jwt: null}, {jwt: {}}, {jwt: [{}]}, {jwts: []}, {jwts: null}, {kind: Other}, {apiVersion: null}, "jwt: []", "[",
    {apiVersion: apiserver.config.k8s.io/v1beta1}, {apiVersion: apiserver.config.k8s.io/v1alpha1}, {apiVersion: v1},
    {anonymous: {}}, {anonymous: {enabled: "true"}}, {anonymous: {conditions: [{path: /livez}]}},
    {jwt: [&twice {issuer: {url: $URL, audiences: [a]}, claimMappings: {username: {claim: sub, prefix: ""}}}, *twice]}]
  issuer: [
    {url: ""}, {url: "http://127.0.0.1"}, {url: "https://a@127.0.0.1"}, {url: "$URL?a"}, {url: "$URL#a"}, {URL: $URL},
    {url: "https://127.0.0.1:port"}, {url: "https://kubernetes.default.svc.cluster.local"},
    {discoveryURL: $URL/}, {discoveryURL: "http://127.0.0.1"}, {certificateAuthority: /ca.crt}, {egressSelectorType: cluster},
    {audiences: []}, {audiences: [""]}, {audiences: a}, {audiences: [1]}, {audiences: [a, b]},
    {audiences: [a, a], audienceMatchPolicy: MatchAny}, {audienceMatchPolicy: MatchAny}, {audienceMatchPolicy: MatchAll}]
  claimMappings: [
    {username: {}}, {username: {claim: sub}}, {username: {claim: sub, expression: claims.sub}},
    {username: {expression: claims.sub, prefix: ""}}, {username: {expression: claims.}}, {username: {expression: user.uid}},
    {username: {expression: "1"}}, {username: {expression: claims.email}}, {username: {expression: "claims.?email.orValue('')"}},
    {username: {expression: "claims['email']"}}, {username: {expression: "claims.email_verified ? claims.email : ''"}},
    {username: {expression: claims.email}, extra: [{key: a.b/c, valueExpression: "claims.?email_verified.orValue('')"}]},
    {groups: {expression: "claims.roles.map(r, r)"}}, {groups: {expression: "dyn(claims.roles).map(r, r)"}},
    {groups: {claim: g}}, {groups: {prefix: g}}, {uid: {claim: a, expression: claims.a}}, {uid: {claim: a, prefix: ""}},
    {extra: [{key: a, valueExpression: claims.a}]}, {extra: [{key: a.b/C, valueExpression: claims.a}]},
    {extra: [{key: a.k8s.io/c, valueExpression: claims.a}]}, {extra: [{key: ak8s.io/c, valueExpression: claims.a}]},
    {extra: [{key: a.b/c, valueExpression: ""}]}, {extra: [&extra {key: a.b/c, valueExpression: claims.a}, *extra]}]
  entry: [
    {claimValidationRules: [{}]}, {claimValidationRules: [{claim: a}]}, {claimValidationRules: [{claim: a}, {claim: a}]},
    {claimValidationRules: [{claim: a, message: b}]}, {claimValidationRules: [{claim: a, requiredValue: true}]},
    {claimValidationRules: [{expression: "true", requiredValue: a}]}, {claimValidationRules: [{expression: claims.a}]},
    {claimValidationRules: [{expression: "claims.?email_verified.orValue(true)"}]},
    {claimValidationRules: [{expression: "claims.?email_verified.orValue(true) == true"}], claimMappings: {username: {expression: claims.email}}},
    {userValidationRules: [{expression: ""}]}, {userValidationRules: [{expression: "user.name == ''"}]},
    {userValidationRules: [{expression: "claims.a == ''"}]}, {userValidationRules: [{expression: user.uid}]},
    {userValidationRules: [{expression: "true"}, {expression: "true"}]}]
