// What a command needs for --json: the values, and JsonText to print them.
#pragma once

#include <nlohmann/json.hpp>

#include "common/json_names.h"
