//! Sends the clients' requests, and handles the responses.

use super::*;

/// Who has got no greeting tries another member.
const GREETING_MS: i64 = 400;

impl World {
    /// A frame arrives behind those before it, or is the first one that is lost. The client then finds out by silence.
    fn send(&mut self, connection: u64, event: Event) {
        let delay_ms = self.delay(self.plan.delay_ms_max);
        let breaks = !self.is_healed && self.random.chance(self.plan.break_per_mille);
        let direction = usize::from(matches!(event, Event::ToServer(..)));
        let Some(known) = self.connections.get_mut(&connection) else {
            return;
        };
        if breaks {
            known.arrives_ms = [i64::MAX; 2];
        }
        if known.arrives_ms[direction] < i64::MAX {
            let at_ms = known.arrives_ms[direction].max(self.queue.now_ms() + delay_ms);
            known.arrives_ms[direction] = at_ms;
            self.queue.at(at_ms, event);
        }
    }

    pub(super) fn send_to_client(&mut self, connection: u64, frame: ToClient) {
        self.send(connection, Event::ToClient(connection, frame));
    }

    fn send_to_server(&mut self, client: usize, frame: ToServer) {
        if let Some(connection) = self.clients[client].connection {
            self.clients[client].sent_ms = self.queue.now_ms();
            self.send(connection, Event::ToServer(connection, frame));
        }
    }

    /// Members that end or pause do not answer; the client looks for another one.
    pub(super) fn wake(&mut self, index: usize) {
        if self.clients[index].is_dead {
            return;
        }
        let delay_ms = if self.is_healed {
            TICK_MS
        } else {
            self.random.between(1..=self.plan.think_ms_max)
        };
        self.queue.after(delay_ms, Event::Wake(index));
        let now_ms = self.queue.now_ms();
        let timeout_ms = i64::from(self.plan.timeout_ms);
        let client = &self.clients[index];
        let silent_ms = now_ms - client.last_contact_ms;
        let response_timeout_ms = if client.is_connected { timeout_ms * 2 / 3 } else { GREETING_MS };
        if client.connection.is_none() || silent_ms > response_timeout_ms {
            return self.connect(index);
        }
        if !client.is_connected {
            return;
        }
        if !self.is_healed && client.asked.len() < 4 {
            let request = self.clients[index].request(&mut self.random);
            return self.ask(index, request);
        }
        if now_ms - client.sent_ms > timeout_ms / 3 {
            self.send_to_server(index, ToServer::Ask(xid::PING, Request::Ping));
        }
    }

    fn ask(&mut self, index: usize, request: Request) {
        let xid = self.clients[index].next_xid();
        let Some(known) = self.clients[index].known else { return };
        self.checker.on_asked(known.session, xid, &request);
        self.clients[index].asked.push_back((xid, request.clone()));
        self.send_to_server(index, ToServer::Ask(xid, request));
    }

    fn connect(&mut self, index: usize) {
        self.send_to_server(index, ToServer::Close);
        self.clients[index].lose_connection();
        let (connection, server) = (self.number(), self.random.below(self.servers.len()));
        let arrives_ms = [self.queue.now_ms(); 2];
        self.connections.insert(
            connection,
            Connection {
                client: index,
                server,
                arrives_ms,
            },
        );
        let password = self.random.uuid().into_bytes();
        let now_ms = self.queue.now_ms();
        let client = &mut self.clients[index];
        client.connection = Some(connection);
        client.last_contact_ms = now_ms;
        let attempt = Attempt {
            connection,
            known: client.known,
            seen: client.seen,
            timeout_ms: self.plan.timeout_ms,
            password,
        };
        self.send_to_server(index, ToServer::Connect(attempt));
    }

    pub(super) fn on_frame(&mut self, connection: u64, frame: ToServer) {
        let member = self.connections[&connection].server;
        let server = &mut self.servers[member];
        match frame {
            ToServer::Connect(attempt) => server.connect(attempt),
            ToServer::Ask(xid, request) => server.receive(connection, xid, request),
            ToServer::Close => server.disconnect(connection),
        }
        self.carry_out(member);
    }

    pub(super) fn on_server_frame(&mut self, connection: u64, frame: ToClient) -> Result<(), Violation> {
        let index = self.connections[&connection].client;
        let now_ms = self.queue.now_ms();
        let client = &mut self.clients[index];
        if client.is_dead || client.connection != Some(connection) {
            return Ok(());
        }
        client.last_contact_ms = now_ms;
        let session = match frame {
            ToClient::Greeted { session, .. } => Some(session),
            ToClient::Reply { .. } | ToClient::Event { .. } => client.known.map(|known| known.session),
            ToClient::Expired | ToClient::Closed => None,
        };
        session.map_or(Ok(()), |session| self.checker.on_connected(session))?;
        match frame {
            ToClient::Greeted {
                session,
                password,
                timeout_ms,
            } => self.on_greeted(
                index,
                Known {
                    session,
                    password,
                    timeout_ms,
                },
            ),
            ToClient::Expired => {
                client.lose_connection();
                let known = client.known;
                client.lose_session();
                return known.map_or(Ok(()), |known| self.checker.on_expiry_reported(known.session));
            }
            ToClient::Event { zxid, event } => return self.on_watch(index, zxid, &event),
            ToClient::Reply { xid, zxid, result } => return self.on_reply(index, xid, zxid, &result),
            ToClient::Closed => drop(client.lose_connection()),
        }
        Ok(())
    }

    /// A client whose session has expired must have been disconnected. Only one that nothing can reach is left to its own timeout.
    pub(super) fn check_expired_clients(&self) -> Result<(), Violation> {
        for client in self.clients.iter().filter(|client| client.is_connected && !client.is_dead) {
            let (Some(known), Some(connection)) = (client.known, client.connection) else {
                continue;
            };
            let Connection { server, arrives_ms, .. } = &self.connections[&connection];
            let health = self.health[*server];
            let was_paused = health.is_paused || self.queue.now_ms() <= health.resumed_ms + TICK_MS + self.plan.delay_ms_max;
            if arrives_ms[0] < i64::MAX && !was_paused {
                self.checker.on_connected(known.session)?;
            }
        }
        Ok(())
    }

    /// Before anything else, the client sets its watches again.
    fn on_greeted(&mut self, index: usize, known: Known) {
        self.checker.count("Connect", 0);
        let client = &mut self.clients[index];
        client.known = Some(known);
        client.is_connected = true;
        if !client.watching.is_empty() {
            let watches = Request::SetWatches(client.watching.again(&self.checker.history, client.seen));
            client.asked.push_back((xid::SET_WATCHES, watches.clone()));
            self.send_to_server(index, ToServer::Ask(xid::SET_WATCHES, watches));
        }
    }

    fn on_watch(&mut self, index: usize, zxid: Zxid, event: &WatcherEvent) -> Result<(), Violation> {
        let missed = if zxid == Zxid(-1) { "Missed" } else { "Event" };
        self.checker.count(missed, event.kind as i16);
        self.clients[index].watching.on_event(&self.checker.history, zxid, event)
    }

    fn on_reply(&mut self, index: usize, number: i32, zxid: Zxid, result: &Result<Response, Code>) -> Result<(), Violation> {
        let client = &mut self.clients[index];
        let known = client.known.expect("it is connected");
        self.checker.on_reply(known.session, number, client.seen, zxid, result)?;
        client.seen = zxid;
        let history = &self.checker.history;
        if number == xid::PING {
            return client.watching.on_reply(history, zxid);
        }
        let Some((expected, request)) = client.asked.pop_front() else {
            return Err(Violation(format!("request {number} is answered, and nobody waits for it")));
        };
        demand!(expected == number, "request {number} is answered before {expected}");
        match &request {
            Request::SetWatches(_) => return client.watching.on_set_again(history, zxid),
            Request::CloseSession => {
                client.lose_connection();
                client.lose_session();
                return Ok(());
            }
            _ => client.watching.on_reply(history, zxid)?,
        }
        match (&request, result) {
            (Request::Read(read), _) => client.watching.on_read(read, result, zxid),
            (Request::Write(Write::Create(create)), Ok(Response::Path(path))) if create.flags & 2 != 0 => {
                client.numbered.push(path.clone());
            }
            _ => {}
        }
        Ok(())
    }

    /// A client says goodbye, ends without a word, or its host does. Another one takes its place.
    pub(super) fn harm_client(&mut self) {
        let index = self.random.below(self.clients.len());
        match self.random.below(3) {
            0 if self.clients[index].is_connected => self.ask(index, Request::CloseSession),
            1 if !self.clients[index].is_dead && self.clients.len() < 20 => {
                if self.random.chance(500) {
                    self.send_to_server(index, ToServer::Close);
                }
                self.clients[index].is_dead = true;
                self.clients.push(Client::default());
                self.queue.after(1, Event::Wake(self.clients.len() - 1));
            }
            // It is cut off, and finds out by silence.
            _ => {
                let connection = self.clients[index].connection.and_then(|number| self.connections.get_mut(&number));
                connection.into_iter().for_each(|connection| connection.arrives_ms = [i64::MAX; 2]);
            }
        }
        self.again(self.plan.clients_fail_every_ms, Event::ClientFails);
    }
}
