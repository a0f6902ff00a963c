// reference cli|error-codes: prints that page of docs/.
#include <iostream>
#include <string_view>

#include "cmd/manual/reference.h"

int main(int argc, char** argv) {
  const std::string_view page = argc == 2 ? argv[1] : "";
  if (page != "cli" && page != "error-codes") {
    std::cerr << "usage: reference cli|error-codes\n";
    return 2;
  }
  std::cout << (page == "cli" ? sotto::CommandReference() : sotto::ErrorCodeReference());
  return std::cout.flush() ? 0 : 1;
}
