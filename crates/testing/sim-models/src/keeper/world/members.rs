//! Replicates between members, and injects their faults.

use super::*;

impl World {
    /// Questions and answers between two members arrive in their order.
    fn send_on_link(&mut self, member: usize, direction: usize, is_own: bool, event: Event) {
        let delay_ms = if is_own { 0 } else { self.delay(self.plan.delay_ms_max) };
        let arrives_ms = &mut self.links[member].1[direction];
        *arrives_ms = (*arrives_ms).max(self.queue.now_ms() + delay_ms);
        let at_ms = *arrives_ms;
        self.queue.at(at_ms, event);
    }

    fn is_cut(&self, member: usize) -> bool {
        self.health[member].is_down || self.health[member].cut_until_ms > self.queue.now_ms()
    }

    fn reaches(&self, one: usize, other: usize) -> bool {
        one == other || !(self.is_cut(one) || self.is_cut(other))
    }

    /// The questions on their way are lost, and so are the answers.
    fn break_link(&mut self, member: usize) {
        self.links[member] = (self.number(), [0; 2]);
        self.servers[member].lose_leader_requests();
        self.carry_out(member);
    }

    /// Once the faults are well over, no client that is there loses its lease.
    pub(super) fn end_leases(&mut self, member: usize) -> Result<(), Violation> {
        if self.health[member].is_down {
            return Ok(());
        }
        let is_calm = self.queue.now_ms() > START_MS + self.plan.chaos_ms + CALM_AFTER_MS;
        for connection in self.servers[member].end_leases() {
            self.checker.count("LeaseEnded", 0);
            let index = self.connections[&connection].client;
            let exists = !self.clients[index].is_dead && self.clients[index].connection == Some(connection);
            demand!(!(is_calm && exists), "client {index} is disconnected without a fault");
        }
        self.carry_out(member);
        Ok(())
    }

    /// Does what a member wants to be done.
    pub(super) fn carry_out(&mut self, member: usize) {
        loop {
            let out = self.servers[member].take_out();
            if out.is_empty() {
                return;
            }
            for out in out {
                match out {
                    Out::Send(connection, frame) => self.send_to_client(connection, frame),
                    Out::Ask(leader_request, asker) => {
                        let own = self.servers[member].leading.is_some();
                        let Some(to) = (if own { Some(member) } else { self.log.leader }) else {
                            continue;
                        };
                        if self.reaches(member, to) {
                            let event = Event::Ask {
                                from: member,
                                link: self.links[member].0,
                                to,
                                leader_request,
                                asker: (asker, self.queue.now_ms()),
                            };
                            self.send_on_link(member, 0, own, event);
                        }
                    }
                }
            }
        }
    }

    pub(super) fn on_leader_request(
        &mut self,
        from: (usize, u64),
        leader: usize,
        leader_request: &LeaderRequest,
        asker: Asked,
    ) -> Result<(), Violation> {
        if self.links[from.0].0 != from.1 || !self.reaches(from.0, leader) {
            return Ok(());
        }
        let now = self.now(leader);
        let Some(decided) = self.servers[leader].decide(now, leader_request, &asker.0) else {
            return Ok(());
        };
        let term = self.servers[leader].leading.as_ref().map_or(0, |leading| leading.term);
        let leads = self.log.leader == Some(leader) && self.log.term == term;
        match decided {
            Ok(transaction) => {
                let zxid = transaction.zxid;
                if leads && transaction.xid != 0 {
                    self.checker.on_touch(transaction.session, now.steady_ms);
                }
                self.propose(leader, term, transaction)?;
                let outcome = LeaderOutcome::Proposed(zxid);
                self.send_reply(from, leader, asker, outcome);
            }
            Err((after, result)) => {
                let is_touched = leads && !matches!(result, Err(Code::SessionExpired | Code::SessionMoved));
                match (leader_request, &asker.0) {
                    (LeaderRequest::Touch(sessions), _) if is_touched => {
                        sessions.iter().for_each(|session| self.checker.on_touch(*session, now.steady_ms));
                    }
                    (LeaderRequest::Write(_), Asker::Client(request_id)) if is_touched => {
                        self.checker.on_touch(request_id.session, now.steady_ms)
                    }
                    _ => {}
                }
                if self.mutant == Some(Mutant::RefusedTooEarly) {
                    let after = Zxid(0);
                    self.send_reply(from, leader, asker, LeaderOutcome::Settled { after, result });
                } else {
                    self.confirm(from, (leader, term), asker, LeaderOutcome::Settled { after, result });
                }
            }
        }
        Ok(())
    }

    pub(super) fn confirm(&mut self, to: (usize, u64), (by, term): (usize, u64), asker: Asked, outcome: LeaderOutcome) {
        if self.log.term > term || self.links[to.0].0 != to.1 {
            return;
        }
        let is_committed = match &outcome {
            LeaderOutcome::Settled { after, .. } => *after <= self.checker.history.last(),
            LeaderOutcome::Proposed(_) => true,
        };
        if is_committed && !self.is_cut(by) {
            return self.send_reply(to, by, asker, outcome);
        }
        let event = Event::Confirm {
            to: to.0,
            link: to.1,
            by,
            term,
            asker,
            outcome,
        };
        self.queue.after(20, event);
    }

    fn send_reply(&mut self, (to, link): (usize, u64), leader: usize, asker: Asked, outcome: LeaderOutcome) {
        if self.reaches(leader, to) {
            let event = Event::LeaderReply { to, link, asker, outcome };
            self.send_on_link(to, 1, leader == to, event);
        }
    }

    fn propose(&mut self, leader: usize, term: u64, transaction: Transaction) -> Result<(), Violation> {
        let (at_ms, copy) = (self.queue.now_ms(), transaction.clone());
        if self.log.append(leader, term, transaction) {
            self.checker.on_proposed(&copy, at_ms)?;
            self.replicate(leader);
        }
        Ok(())
    }

    /// Sends the log to whoever can be reached.
    fn replicate(&mut self, leader: usize) {
        let (term, end) = (self.log.term, self.log.end());
        for member in 0..self.servers.len() {
            if !self.reaches(leader, member) || !self.log.lacks_some(member) {
                continue;
            }
            let delay_ms = self.delay(self.plan.delay_ms_max + self.plan.disk_ms_max);
            self.queue.after(delay_ms, Event::Stored { member, term, end });
        }
    }

    pub(super) fn on_stored(&mut self, member: usize, term: u64, end: usize) -> Result<(), Violation> {
        let before = self.log.committed;
        if self.log.leader.is_some_and(|leader| self.reaches(leader, member)) {
            self.log.store(member, term, end);
        }
        for index in before..self.log.committed {
            if let Some(transaction) = &self.log.entry(index).transaction {
                self.checker.on_committed(transaction)?;
            }
        }
        if self.log.committed > before {
            self.check_expired_clients()?;
            self.spread();
        }
        Ok(())
    }

    /// Tells everybody what is committed.
    fn spread(&mut self) {
        let Some(leader) = self.log.leader else { return };
        let end = self.log.committed;
        for member in 0..self.servers.len() {
            if self.reaches(leader, member) && self.servers[member].applied < end {
                let most_ms = if member == leader { 1 } else { self.plan.lag_ms_max };
                let delay_ms = self.delay(most_ms);
                self.queue.after(delay_ms, Event::Apply { member, end });
            }
        }
    }

    pub(super) fn apply(&mut self, member: usize, end: usize) -> Result<(), Violation> {
        // Who lags far behind gets a snapshot instead of the log.
        if let Some(leader) = self.log.leader.filter(|leader| *leader != member)
            && end > self.servers[member].applied + 50
            && self.servers[leader].applied >= end
            && self.random.chance(500)
        {
            let snapshot = self.servers[leader].write_snapshot();
            self.servers[member].go_over_to(snapshot)?;
        }
        while self.servers[member].applied < end {
            let index = self.servers[member].applied;
            self.servers[member].applied += 1;
            if let Some(transaction) = self.log.entry(index).transaction.clone() {
                self.servers[member].apply(transaction)?;
            } else if self.log.leader == Some(member) && self.log.begins_term(index) {
                self.checker.on_leader(self.queue.now_ms());
                let now = self.now(member);
                self.servers[member].lead(&self.plan.config, self.log.term, now);
            }
        }
        self.carry_out(member);
        Ok(())
    }

    pub(super) fn tick(&mut self, member: usize) -> Result<(), Violation> {
        self.queue.after(TICK_MS, Event::Tick(member));
        if self.health[member].is_down {
            return Ok(());
        }
        if self.random.chance(10) {
            self.servers[member].write_snapshot();
        }
        if let Some(leader) = self.log.leader.filter(|leader| self.reaches(*leader, member)) {
            let leads = leader == member;
            let term = self.servers[member].leading.as_ref().map(|leading| leading.term);
            if term.is_some_and(|term| term != self.log.term) {
                self.servers[member].leading = None;
            }
            if !leads
                && self.servers[leader]
                    .leading
                    .as_ref()
                    .is_some_and(|leading| leading.term == self.log.term)
            {
                self.follow(member);
            }
            if leads {
                self.replicate(member);
                self.spread();
            }
        }
        self.maintain_sessions(member)
    }

    fn follow(&mut self, member: usize) {
        if self.servers[member].follows != Some(self.log.term) {
            self.break_link(member);
            self.servers[member].follow(self.log.term);
            self.carry_out(member);
        }
    }

    fn maintain_sessions(&mut self, member: usize) -> Result<(), Violation> {
        let now = self.now(member);
        if self.mutant == Some(Mutant::ExpiredByFollower) && self.servers[member].leading.is_none() {
            self.servers[member].expire_on_follower(now);
        }
        if let Some((report, asker)) = self.servers[member].take_report() {
            if self.servers[member].leading.is_some() {
                self.on_leader_request((member, self.links[member].0), member, &report, (asker, now.steady_ms))?;
            } else {
                self.servers[member].ask(report, asker);
            }
        }
        let term = self.servers[member].leading.as_ref().map_or(0, |leading| leading.term);
        for transaction in self.servers[member].on_timers(now) {
            self.propose(member, term, transaction)?;
        }
        self.carry_out(member);
        Ok(())
    }

    // --- faults

    /// Unless there was another election meanwhile.
    pub(super) fn elect(&mut self, term: u64) {
        if self.log.term != term {
            return;
        }
        let is_able = |member: &usize| !self.is_cut(*member) && !self.health[*member].is_paused;
        let candidates: Vec<usize> = (0..self.servers.len()).filter(is_able).collect();
        if self.log.elect(&candidates, &mut self.random) {
            let leader = self.log.leader.expect("somebody was elected");
            self.replicate(leader);
        } else {
            self.queue.after(200, Event::Elect { term });
        }
    }

    pub(super) fn harm_member(&mut self) {
        let member = self.random.below(self.servers.len());
        let lasts_ms = self.random.between(10..=3_000);
        let until_ms = self.queue.now_ms() + lasts_ms;
        let led = self.log.leader == Some(member);
        match self.random.below(4) {
            0 if !self.health[member].is_down => {
                self.health[member] = Health {
                    is_down: true,
                    ..Health::default()
                };
                self.held[member].clear();
                let connections = self.connections.values_mut().filter(|connection| connection.server == member);
                connections.for_each(|connection| connection.arrives_ms = [i64::MAX; 2]);
                self.queue.after(lasts_ms, Event::MemberReturns(member));
                // It does not lead again in the same term.
                self.log.leader = self.log.leader.filter(|leader| *leader != member);
            }
            1 if !self.health[member].is_down && !self.health[member].is_paused => {
                self.health[member].is_paused = true;
                self.queue.after(lasts_ms, Event::MemberGoesOn(member));
            }
            2 => {
                self.health[member].cut_until_ms = until_ms;
                self.break_link(member);
            }
            // Only the connection to the leader.
            _ => self.break_link(member),
        }
        if led {
            let noticed_ms = self.random.between(100..=1_000);
            self.queue.after(noticed_ms, Event::Elect { term: self.log.term });
        }
        self.again(self.plan.members_fail_every_ms, Event::MemberFails);
    }

    /// Takes up what has arrived during a pause, before anything that comes now.
    pub(super) fn go_on(&mut self, member: usize) -> Result<(), Violation> {
        self.health[member].is_paused = false;
        self.health[member].resumed_ms = self.queue.now_ms();
        for event in std::mem::take(&mut self.held[member]) {
            self.trace.line(self.queue.now_ms(), format_args!("{event:?}"));
            self.on_event(event)?;
        }
        Ok(())
    }

    pub(super) fn restart(&mut self, member: usize) -> Result<(), Violation> {
        self.health[member].is_down = false;
        self.servers[member].restart()?;
        self.break_link(member);
        Ok(())
    }
}
