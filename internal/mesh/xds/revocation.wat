;; The network filter with which Envoy closes the connections of revoked certificates, for the Proxy-Wasm ABI 0.2.1.
;; See revocation.go and decision 110. After a change run go generate. A changed module is another virtual machine, which
;; does not know the connections that are open: running proxies have to keep the module that they started with.
;;
;; Each worker thread has one instance, for all listeners and all versions of the configuration. Its memory has two tables,
;; whose rows are a key and a value of 8 bytes each, sorted by key:
;;   connections   context ID -> $unchecked, $valid or $revoked
;;   revocations   task or hash of a URI -> the lowest valid generation
(module
  (import "env" "proxy_get_buffer_bytes" (func $get_buffer (param i32 i32 i32 i32 i32) (result i32)))
  (import "env" "proxy_get_property" (func $get_property (param i32 i32 i32 i32) (result i32)))
  (import "env" "proxy_set_effective_context" (func $set_context (param i32) (result i32)))
  (import "env" "proxy_close_stream" (func $close_stream (param i32) (result i32)))

  ;; At 0 and 4 Envoy writes the address and the size of a result. Pages use memory only once they are written.
  (memory (export "memory") 513)
  (data (i32.const 16) "connection\00mtls")
  (data (i32.const 32) "connection\00subject_peer_certificate")
  (data (i32.const 80) "connection\00uri_san_peer_certificate")
  (global $connections i32 (i32.const 128)) ;; with room for two million
  (global $connections_end (mut i32) (i32.const 128))
  (global $revocations i32 (i32.const 0x2000000))
  (global $revocations_end (mut i32) (i32.const 0x2000000)) ;; followed by the last result

  (global $unchecked i32 (i32.const 0))
  (global $valid i32 (i32.const 1))
  (global $revoked i32 (i32.const 2))

  (func (export "proxy_abi_version_0_2_1"))

  ;; Each result replaces the one before it.
  (func (export "proxy_on_memory_allocate") (param $size i32) (result i32) (local $pages i32)
    (local.set $pages (i32.add (i32.shr_u (i32.add (global.get $revocations_end) (local.get $size)) (i32.const 16)) (i32.const 1)))
    (if (i32.gt_u (local.get $pages) (memory.size))
      (then (drop (memory.grow (i32.sub (local.get $pages) (memory.size))))))
    (global.get $revocations_end))

  ;; $search returns the first row of a table whose key is not below $key, or the table's end.
  (func $search (param $from i32) (param $to i32) (param $key i64) (result i32) (local $middle i32)
    (loop $next
      (if (i32.lt_u (local.get $from) (local.get $to))
        (then
          (local.set $middle (i32.and (i32.shr_u (i32.add (local.get $from) (local.get $to)) (i32.const 1)) (i32.const -16)))
          (if (i64.lt_u (i64.load (local.get $middle)) (local.get $key))
            (then (local.set $from (i32.add (local.get $middle) (i32.const 16))))
            (else (local.set $to (local.get $middle))))
          (br $next))))
    (local.get $from))

  ;; $find returns the row with a key, or 0.
  (func $find (param $from i32) (param $to i32) (param $key i64) (result i32) (local $row i32)
    (local.set $row (call $search (local.get $from) (local.get $to) (local.get $key)))
    (if (i32.eq (local.get $row) (local.get $to)) (then (return (i32.const 0))))
    (select (local.get $row) (i32.const 0) (i64.eq (i64.load (local.get $row)) (local.get $key))))

  (func $connection (param $id i32) (result i32)
    (call $find (global.get $connections) (global.get $connections_end) (i64.extend_i32_u (local.get $id))))

  ;; $property reads an attribute of the connection to $revocations_end. It returns its size, 0 if there is none.
  (func $property (param $name i32) (param $size i32) (result i32)
    (if (result i32) (call $get_property (local.get $name) (local.get $size) (i32.const 0) (i32.const 4))
      (then (i32.const 0))
      (else (i32.load (i32.const 4)))))

  ;; $hex parses 12 hexadecimal digits at an offset in the last result.
  (func $hex (param $offset i32) (result i64) (local $i i32) (local $c i64) (local $n i64)
    (loop $next
      (local.set $c (i64.load8_u (i32.add (global.get $revocations_end) (i32.add (local.get $offset) (local.get $i)))))
      (local.set $c (i64.sub (local.get $c) (select (i64.const 87) (i64.const 48) (i64.ge_u (local.get $c) (i64.const 97)))))
      (local.set $n (i64.or (i64.shl (local.get $n) (i64.const 4)) (local.get $c)))
      (br_if $next (i32.lt_u (local.tee $i (i32.add (local.get $i) (i32.const 1))) (i32.const 12))))
    (local.get $n))

  ;; $hash returns the FNV-1a hash of the last result in lower case, like ca.ServiceKey.
  (func $hash (param $size i32) (result i64) (local $i i32) (local $c i64) (local $sum i64)
    (local.set $sum (i64.const 0xcbf29ce484222325))
    (loop $next
      (if (i32.lt_u (local.get $i) (local.get $size))
        (then
          (local.set $c (i64.load8_u (i32.add (global.get $revocations_end) (local.get $i))))
          (if (i64.lt_u (i64.sub (local.get $c) (i64.const 65)) (i64.const 26))
            (then (local.set $c (i64.add (local.get $c) (i64.const 32)))))
          (local.set $sum (i64.mul (i64.xor (local.get $sum) (local.get $c)) (i64.const 0x100000001b3)))
          (local.set $i (i32.add (local.get $i) (i32.const 1)))
          (br $next))))
    (local.get $sum))

  ;; $covers reports whether a generation is revoked for a key.
  (func $covers (param $key i64) (param $generation i64) (result i32) (local $row i32)
    (if (result i32) (local.tee $row (call $find (global.get $revocations) (global.get $revocations_end) (local.get $key)))
      (then (i64.lt_u (local.get $generation) (i64.load offset=8 (local.get $row))))
      (else (i32.const 0))))

  ;; $check returns the state of the current connection, and closes it if its certificate is revoked.
  (func $check (result i32) (local $task i64) (local $generation i64)
    ;; Names must not be read before the handshake has a certificate: Envoy may cache the empty values.
    (if (i32.eqz (call $property (i32.const 16) (i32.const 15))) (then (return (global.get $unchecked))))
    (if (i32.eqz (i32.load8_u (global.get $revocations_end))) (then (return (global.get $unchecked))))
    (if (i32.eq (call $property (i32.const 32) (i32.const 35)) (i32.const 28)) ;; CN=<task>:<generation>, see ca.Mark
      (then
        (local.set $task (call $hex (i32.const 3)))
        (local.set $generation (call $hex (i32.const 16)))))
    (if (i32.or
          (call $covers (local.get $task) (local.get $generation))
          (call $covers (call $hash (call $property (i32.const 80) (i32.const 35))) (local.get $generation)))
      (then
        (drop (call $close_stream (i32.const 2))) ;; the downstream connection, after the module has returned
        (return (global.get $revoked))))
    (global.get $valid))

  ;; The configuration is the table of revocations. A new one applies to all open connections.
  (func (export "proxy_on_configure") (param $root i32) (param $size i32) (result i32) (local $row i32)
    (global.set $revocations_end (global.get $revocations))
    (if (call $get_buffer (i32.const 7) (i32.const 0) (local.get $size) (i32.const 0) (i32.const 4)) (then (return (i32.const 0))))
    (global.set $revocations_end (i32.add (global.get $revocations) (i32.and (local.get $size) (i32.const -16))))
    (local.set $row (global.get $connections))
    (loop $next
      (if (i32.lt_u (local.get $row) (global.get $connections_end))
        (then
          (if (i32.ne (i32.load offset=8 (local.get $row)) (global.get $revoked))
            (then
              (if (i32.eqz (call $set_context (i32.load (local.get $row))))
                (then (i32.store offset=8 (local.get $row) (call $check))))))
          (local.set $row (i32.add (local.get $row) (i32.const 16)))
          (br $next))))
    (i32.const 1))

  ;; A context with a parent is a connection.
  (func (export "proxy_on_context_create") (param $id i32) (param $parent i32) (local $row i32)
    (if (i32.eqz (local.get $parent)) (then (return)))
    (if (i32.eq (global.get $connections_end) (global.get $revocations)) (then (unreachable)))
    (local.set $row (call $search (global.get $connections) (global.get $connections_end) (i64.extend_i32_u (local.get $id))))
    (memory.copy (i32.add (local.get $row) (i32.const 16)) (local.get $row) (i32.sub (global.get $connections_end) (local.get $row)))
    (global.set $connections_end (i32.add (global.get $connections_end) (i32.const 16)))
    (i64.store (local.get $row) (i64.extend_i32_u (local.get $id)))
    (i32.store offset=8 (local.get $row) (global.get $unchecked)))

  (func (export "proxy_on_delete") (param $id i32) (local $row i32)
    (if (local.tee $row (call $connection (local.get $id)))
      (then
        (global.set $connections_end (i32.sub (global.get $connections_end) (i32.const 16)))
        (memory.copy (local.get $row) (i32.add (local.get $row) (i32.const 16)) (i32.sub (global.get $connections_end) (local.get $row))))))

  ;; The first data after the handshake causes the check. The result 1 stops data, since Envoy closes a connection only
  ;; after it has written its buffer.
  (func (export "proxy_on_downstream_data") (export "proxy_on_upstream_data") (param $id i32) (param i32 i32) (result i32)
    (local $row i32)
    (if (i32.eqz (local.tee $row (call $connection (local.get $id))))
      (then (return (i32.eq (call $check) (global.get $revoked)))))
    (if (i32.eq (i32.load offset=8 (local.get $row)) (global.get $unchecked))
      (then (i32.store offset=8 (local.get $row) (call $check))))
    (i32.eq (i32.load offset=8 (local.get $row)) (global.get $revoked))))
