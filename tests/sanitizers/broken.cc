// Does what a sanitizer must find, as its argument says. Somebody has to prove that reports of processes reach the tests that started them.
#include <climits>
#include <cstdlib>
#include <string>
#include <thread>
#include <vector>

int main(int, char** argv) {
  const std::string fault = argv[1];
  volatile int value = INT_MAX;
  if (fault == "overflow") value = value + 1;
  if (fault == "abort") std::abort();
  if (fault == "freed") {
    int* volatile memory = new int(1);
    delete memory;
    value = *memory;
  }
  if (fault == "leak") {
    for (int i = 0; i < 100; ++i) [[maybe_unused]] int* volatile memory = new int(1);
  }
  if (fault == "index") {
    std::vector<int> numbers(1);
    numbers.reserve(2);
    value = numbers[static_cast<size_t>(std::atoi("1"))];
  }
  if (fault == "race") {
    int shared = 0;
    std::thread other([&] { ++shared; });
    ++shared;
    other.join();
    value = shared;
  }
  return 0;
}
