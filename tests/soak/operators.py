"""Two seeded operators work at the same time: one on images, volumes and buckets, one on pools, disks and nodes."""

from workloads.ballast import LOW

EARLY_TURNS = 2  # other actions that may come before an early one


class Operator:
    """Draws without replacement, so that every action has its turn. One that has never succeeded gets more turns."""

    def __init__(self, soak, deck):
        self.soak, self.order, self.dice = soak, soak.dice(f"{deck} order"), soak.dice(deck)
        self.actions, self.pile = [action for action in soak.actions if action.deck == deck], []

    def draw(self):
        missing = [action for action in self.actions if action.name in self.soak.missing_actions()]
        if missing and self.soak.in_overtime:
            return self.order.choice(missing)
        if not self.pile:
            actions = [action for action in self.actions if not action.is_early or action in missing] or self.actions
            self.pile = self.order.sample(actions, len(actions))
            self.pile.sort(key=lambda action: action in missing)
            for action in filter(lambda action: action.is_early, actions):
                self.pile.remove(action)
                self.pile.insert(len(self.pile) - self.order.randint(0, min(EARLY_TURNS, len(self.pile))), action)
        return self.pile.pop()

    def perform(self, action):
        journal = self.soak.journal
        journal.note(f"action {action.name}, {self.soak.space.fill:.0%} full", show=action.deck == "cluster")
        with journal.guard(action.name):
            self.soak.admin.routes_used().clear()
            action.run(self.soak, self.dice)
            if unused := set(action.routes) - self.soak.admin.routes_used():
                raise RuntimeError(f"it does not use {unused}")
            journal.count("actions", action.name)


class TenantOperator(Operator):
    def step(self):
        self.soak.monitor.sleep(1)
        with self.soak.tenants:
            self.perform(self.draw())


class ClusterOperator(Operator):
    def step(self):
        action, ballast = self.draw(), self.soak.ballast
        ballast.target = self.dice.choice((LOW, LOW, 0.8, 0.88))
        self.soak.monitor.sleep(3)
        self.soak.weather.is_due = self.dice.random() < 0.6  # most actions are too short to meet a fault by chance
        self.perform(action)
        with self.soak.journal.guard(f"after {action.name}"), ballast.steady():
            self.soak.advice.settle()
