"""Kills, stops and freezes nodes at random. An action that needs calm, or an outage of its own, holds `lock`."""

import contextlib
import itertools
import threading
import time


class Weather:
    def __init__(self, soak):
        self.soak, self.nodes, self.dice, self.lock = soak, soak.nodes, soak.dice("weather"), threading.RLock()
        self.is_due, self.kinds = False, itertools.cycle(("kill", "freeze", "kill", "freeze", "stop"))
        self.left_down = set()  # nodes that stay down until health advises starting them

    def step(self):
        monitor = self.soak.monitor
        monitor.sleep(5)
        due = monitor.ticks + self.dice.randint(10, 40)
        while self.nodes.returning or (not self.is_due and monitor.ticks < due):
            time.sleep(0.2)
        self.is_due = False
        time.sleep(self.dice.uniform(0, 2))
        with self.lock, contextlib.ExitStack() as repairs:
            if self.soak.ending.is_set():
                return
            for _ in range(self.dice.choice((1, 1, 1, 2))):
                if node := self.nodes.take_down(next(self.kinds), self.dice.sample(range(1, 7), 6)):
                    repairs.callback(self.nodes.bring_back, node)
                time.sleep(self.dice.uniform(0.5, 7))

    @contextlib.contextmanager
    def outage(self, candidates, just_before=lambda: None):
        """One of these nodes is dead throughout, and no other."""
        with self.lock:
            self.soak.advice.settle()
            just_before()
            self.soak.monitor.until(lambda: self.nodes.take_down("kill", candidates), "a command does not end", 180)
            (node,) = self.nodes.down
            try:
                self.soak.monitor.until(lambda: "NODE_DOWN" in self.soak.monitor.checks, f"health misses that n{node} is dead")
                yield node
                self.left_down.add(node)
                self.soak.advice.pursue(f"n{node} is started", lambda: node not in self.nodes.down)
            finally:
                self.left_down.clear()
                if node in self.nodes.down:
                    self.nodes.bring_back(node)
