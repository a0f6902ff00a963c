// reference FILE: prints that generated file of docs/.
#include <iostream>
#include <string_view>

#include "cmd/manual/reference.h"

int main(int argc, char** argv) {
  const std::string_view file = argc == 2 ? argv[1] : "";
  if (file == "cli.md") {
    std::cout << sotto::CommandReference();
  } else if (file == "error-codes.md") {
    std::cout << sotto::ErrorCodeReference();
  } else if (file == "state-files.md") {
    std::cout << sotto::StateFileReference();
  } else {
    std::cerr << "usage: reference cli.md|error-codes.md|state-files.md\n";
    return 2;
  }
  return std::cout.flush() ? 0 : 1;
}
