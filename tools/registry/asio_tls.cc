// Asio's TLS code, which the registry's Asio omits unless --@boost.asio//:ssl is set.
// That module also hides <boost/asio/ssl/impl/src.hpp>, which would include these files.
#define BOOST_ASIO_SOURCE
#include <boost/asio/ssl/detail/impl/engine.ipp>
#include <boost/asio/ssl/detail/impl/openssl_init.ipp>
#include <boost/asio/ssl/impl/context.ipp>
#include <boost/asio/ssl/impl/error.ipp>
#include <boost/asio/ssl/impl/host_name_verification.ipp>
