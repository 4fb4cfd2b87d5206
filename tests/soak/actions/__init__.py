"""The operator's actions. Each module in this folder registers its own with @tenant_action or @cluster_action."""

import collections
import importlib
import pkgutil

from journal import Skip

# Routes that change something and have no action, each with the reason.
NOT_DRAWN = {
    "POST host-enforcement": "a new cluster enforces host keys from the start",
    "POST pools/{name}/accept-loss": "it needs a torn write, and discards acknowledged data, after which no model holds",
    "POST backup-targets/{name}/follow": "a standby follows another cluster, and the soak has one",
    "POST backup-targets/{name}/demote": "it hands the data to another cluster, and the soak has one",
    "POST backup-targets/{name}/promote": "it needs a standby or a demotion",
}

Action = collections.namedtuple("Action", "name run routes deck is_early")
registry = []


def registrar(deck):
    def with_routes(*routes, is_early=False):
        """`routes`: those that the action is there to cover. A release that lacks one skips it.
        `is_early`: it restarts every node, which hides their leaks so far. So it runs once, near the start."""
        def register(function):
            registry.append(Action(function.__name__, function, routes, deck, is_early))
            return function
        return register
    return with_routes


tenant_action, cluster_action = registrar("tenant"), registrar("cluster")


def load_actions():
    for module in pkgutil.iter_modules(__path__):
        importlib.import_module(f"{__name__}.{module.name}")
    return registry


def active(soak, kind):
    """The subjects that tenant actions work on."""
    return [subject for subject in soak.subjects
            if type(subject) is kind and subject.pool != "frail" and subject.role not in ("ballast", "trash", "scratch")]


def some(soak, dice, kind, condition=lambda subject: True):
    if not (subjects := list(filter(condition, active(soak, kind)))):
        raise Skip(f"no suitable {kind.__name__}")
    return dice.choice(subjects)
