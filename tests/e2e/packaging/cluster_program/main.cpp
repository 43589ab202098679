// Uses TLS, the embedded store, Gloo and the audit log through the installed headers, and prints what they answer.
#include <iostream>

#include <concerto/comm/audit_log.hpp>
#include <concerto/comm/communicators.hpp>
#include <concerto/comm/networks.hpp>
#include <concerto/comm/stores.hpp>
#include <concerto/comm/trust.hpp>

int main() {  // NOLINT(bugprone-exception-escape): any exception should fail the test
  const concerto::JobAuthority authority("job");
  const concerto::Identity launcher{"job", concerto::Role::kLauncher, 0, 0};
  const auto network = concerto::make_tls_network(authority.issue(launcher));
  const auto server = concerto::make_embedded_store_server(*network, "127.0.0.1:0", "job");
  const auto store = concerto::make_embedded_store(*network, server->address(), launcher);
  if (!store->put("greeting", "hello")) return 1;
  const auto entry = store->get("greeting");
  if (!entry) return 1;
  std::cout << "store: " << entry.value().value_or(concerto::StoreEntry{}).value << '\n';

  concerto::GlooOptions gloo;
  gloo.address = "127.0.0.1";
  std::cout << "gloo: " << concerto::gloo_address(gloo) << '\n';

  {
    concerto::AuditLog log("audit.log", "launcher 0", "a test", concerto::Log{});
    log.add({"joined", "rank 0", "an event"});
  }
  std::cout << "audit writers: " << concerto::verify_audit_log("audit.log", {}).writers << '\n';
}
