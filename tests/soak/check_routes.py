"""Each route that changes something has an action, or a reason to have none. Reads the OpenAPI description on stdin."""

import json
import sys

from actions import NOT_DRAWN, load_actions

routes = {f"{method.upper()} {path[1:]}" for path, item in json.load(sys.stdin)["paths"].items()
          for method in item if method not in ("get", "parameters")}
drawn = {route for action in load_actions() for route in action.routes}
faults = [f"{route} needs an action in tests/soak/actions, or a reason in NOT_DRAWN" for route in routes - drawn - set(NOT_DRAWN)]
faults += [f"{route} is not a route that changes something" for route in (drawn | set(NOT_DRAWN)) - routes]
faults += [f"{route} has an action, but is in NOT_DRAWN" for route in drawn & set(NOT_DRAWN)]
print(f"{len(routes & drawn)} of {len(routes)} routes have an action")
sys.exit("\n".join(sorted(faults)) or None)
