// Makes OpenSSL repeatable and fast for the agent simulation.
//
// The linker redirects three pure functions to this file, which caches their real results. Hosts
// parse and verify the same bytes again and again, which would take most of a run's time.
// Threads: none.
#ifndef SOTTO_TESTS_SIM_AGENT_CACHED_OPENSSL_H_
#define SOTTO_TESTS_SIM_AGENT_CACHED_OPENSSL_H_

namespace sotto::agent_sim {

// Empties the caches. All later certificates and signatures follow from SeedRandom, because the
// order of two concurrent CAs depends on their keys.
void ResetOpenSsl();

}  // namespace sotto::agent_sim

#endif  // SOTTO_TESTS_SIM_AGENT_CACHED_OPENSSL_H_
