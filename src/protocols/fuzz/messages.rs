//! Fuzzes whole NETCONF messages, and the XPath filters in them. A session parses the message, the
//! request is carried out, and the reply must be one well-formed message.

use super::device::Device;
use crate::netconf::framing::{Decoder, Encoder, Framing};
use crate::netconf::reply::Fill;
use crate::netconf::rpc;
use crate::netconf::session::{Session, SessionStep};
use quorate_model::base::BASE_NAMESPACE;
use quorate_model::base::ids::SessionId;
use quorate_model::base::steps::Steps;
use quorate_model::base::time::WallTime;
use quorate_model::datastore::apply::apply_edit;
use quorate_model::fuzz::{Chance, FuzzTarget, run, with_cpu_ms};
use quorate_model::request::error::RequestError;
use quorate_model::request::events::streams::Streams;
use quorate_model::request::operations::Request;
use quorate_model::state::read::{Read, Reading};
use quorate_model::state::server::Server;
use quorate_model::state::test_server::{ALL_FEATURES, answer_read, view};
use quorate_model::state::view::View;
use quorate_model::xml::{Event, Reader, Writer};
use std::sync::Arc;

/// The processor time for parsing a message. This counts no steps, and other sessions wait for it.
const PARSE_MS_MAX: u64 = 1_000;
/// The steps of a read. With all that the agent allows, a case could take many seconds.
const READ_STEPS: u64 = 200_000;
const BASE_CAPABILITY: &str = "urn:ietf:params:netconf:base:1.1";

/// The content of the container `c` in an edit.
const EDITS: [&str; 8] = [
    "<text> a \"b\" &lt;c&gt; \\ #;{}&#10;&#13;\u{e9}</text><tag>/* z</tag>",
    "<on>false</on><main>b</main>",
    "<port y:insert='first'><name>c d</name><id>3</id><mtu>99</mtu><peer>b</peer></port>",
    "<port nc:operation='delete'><name>b</name></port><limit><least>950</least></limit>",
    "<port><name>a</name><id>7</id><kind>slow</kind></port>",
    "<port nc:operation='replace'><name>a</name><id>0</id></port><rate>-0.25</rate>",
    "<fixed><host>a.b</host><flags>down up</flags><key>AAEC</key></fixed>",
    "<tag y:insert='before' y:value='y'>w</tag><tag nc:operation='remove'>x</tag>",
];
const OPERATIONS: [&str; 9] = [
    "<get/>",
    "<get><filter><c xmlns='urn:m'><port><name>a</name><mtu/></port><tag/></c></filter></get>",
    "<get-config><source><running/></source><filter type='xpath' select='/c/port[id=2]'/>\
     <with-defaults xmlns='urn:ietf:params:xml:ns:yang:ietf-netconf-with-defaults'>report-all\
     </with-defaults></get-config>",
    "<get-data xmlns='urn:ietf:params:xml:ns:yang:ietf-netconf-nmda' \
     xmlns:d='urn:ietf:params:xml:ns:yang:ietf-datastores'><datastore>d:running</datastore>\
     <max-depth>2</max-depth></get-data>",
    "<get-schema xmlns='urn:ietf:params:xml:ns:yang:ietf-netconf-monitoring'>\
     <identifier>m</identifier></get-schema>",
    "<copy-config><target><running/></target><source><config><c xmlns='urn:m'><text>a</text></c>\
     </config></source></copy-config>",
    "<commit><confirmed/><confirm-timeout>9</confirm-timeout><persist>p</persist></commit>",
    "<lock><target><candidate/></target></lock>",
    "<ping xmlns='urn:m'><host>h</host><count>2</count></ping>",
];
const MESSAGE_TOKENS: [&str; 20] = [
    "<a>",
    "</a>",
    "<c xmlns='urn:m'>",
    "<port><name>e</name><id>2</id></port>",
    "<port nc:operation='delete'><name>a</name></port>",
    "<tag>t</tag>",
    "<tag/>",
    "<auto/>",
    "<on>false</on>",
    "<limit><least>2000</least></limit>",
    " nc:operation='remove'",
    " xmlns:p='urn:m'",
    " a='b'",
    "&#9;",
    "&#x9b;",
    "&#x2028;",
    "<![CDATA[]]]]>",
    "\"",
    "\\",
    "\n",
];

const FILTERS: [&str; 9] = [
    "/m:c/m:port[m:name='a'][1]/m:mtu",
    "//port[id > 1 and not(kind)] | /c/tag",
    "/c[re-match(main,'\\w')]",
    "/c/port[re-match(name, '[a-z-[b]]{1,9}')]",
    "/c/port[re-match('a', name)]/..",
    "deref(/c/main)/../*[. != current()/c/rate]",
    "//*[count(ancestor::*) = 2]/following-sibling::*[last()]",
    "/c/port[derived-from-or-self(kind, 'm:fast')]",
    "/c[contains(concat(., translate(main, 'a', 'b')), string(-(1 + 2)))]",
];
const FILTER_TOKENS: [&str; 19] = [
    "/",
    "//*",
    "/..",
    "[",
    "]",
    "(",
    ")",
    "|",
    " or ",
    "-",
    "'",
    "m:",
    "not(",
    "[.]",
    "[//*]",
    "[re-match(.,'\\w+')]",
    "\\w",
    "{99}",
    "\u{e9}",
];

/// The parts of an agent that answer a session.
struct Agent {
    device: Device,
    server: Arc<Server>,
    view: Arc<View>,
}

impl Agent {
    fn new() -> Self {
        let device = Device::new();
        let (schema, capabilities) = (Arc::clone(&device.schema), vec![BASE_CAPABILITY.to_owned()]);
        let server =
            Server::new(schema, ALL_FEATURES, capabilities, Streams::default(), WallTime(0));
        let view = Arc::new(View { running: device.running.clone(), ..view() });
        Self { device, server, view }
    }

    /// Sends a message in a new session. Returns whether its reply has no error.
    fn check(&self, message: &[u8]) -> bool {
        let (_, took) = with_cpu_ms(|| rpc::parse(message, &self.device.schema, ALL_FEATURES));
        assert!(took <= PARSE_MS_MAX, "parsing took {took} ms of processor time");

        let mut session = Session::new(Arc::clone(&self.server), Arc::default());
        let hello = format!(
            "<hello xmlns='{BASE_NAMESPACE}'><capabilities><capability>{BASE_CAPABILITY}\
             </capability></capabilities></hello>]]>]]>"
        );
        session.opened(SessionId(1));
        session.received(hello.as_bytes());
        session.received(&Encoder::new(Framing::Chunked).message(message));
        let Some(reply) = self.reply(&mut session) else { return false };

        let mut decoder = Decoder::new(usize::MAX);
        decoder.set_framing(Framing::Chunked);
        decoder.push(&reply);
        let reply = decoder.next_message().unwrap().expect("the reply must be complete");
        assert_eq!(decoder.next_message(), Ok(None));

        let mut reader = Reader::new(&reply).unwrap();
        while reader.next().unwrap() != Event::Eof {}
        session.take_refused().is_none()
    }

    /// Returns `None` if the session ends, or a read has used up its steps.
    fn reply(&self, session: &mut Session) -> Option<Vec<u8>> {
        match session.next_step() {
            SessionStep::Parse(message) => {
                session.parsed(message.parse(&self.device.running));
                self.reply(session)
            }
            SessionStep::Request { request, .. } => Some(session.answered(self.change(request))),
            SessionStep::Read(read) => self.read(session, read),
            SessionStep::ClusterRequest { .. }
            | SessionStep::Call(_)
            | SessionStep::Subscribe(_)
            | SessionStep::Prepare(_) => Some(session.answered(Ok(()))),
            SessionStep::Send(reply) => Some(reply),
            SessionStep::Close(_) => None,
            SessionStep::Wait => panic!("the message gets no reply"),
        }
    }

    fn change(&self, mut request: Request) -> Result<(), Vec<RequestError>> {
        let Some(edit) = request.edit_mut() else { return Ok(()) };
        let edited = apply_edit(&self.device.schema, &self.device.running, edit);
        let edited = edited.map_err(|error| vec![RequestError::from(error)])?;

        let committed = self.device.commit(&edited.tree);
        committed.map_err(|errors| errors.into_iter().map(RequestError::from).collect())
    }

    fn read(&self, session: &mut Session, read: Read) -> Option<Vec<u8>> {
        let (server, view) = (Arc::clone(&self.server), Arc::clone(&self.view));
        let reading = Reading { read, server, view, rights: None, device: Vec::new() };
        drop(reading.demand());
        let result = answer_read(&reading, &Steps::only(READ_STEPS)).ok()?;

        let mut reply = session.data(result);
        let mut bytes = Vec::new();
        while reply.fill(&mut bytes) == Fill::More {}
        Some(bytes)
    }
}

fn rpc_with(operation: &str) -> Vec<u8> {
    format!("<rpc xmlns='{BASE_NAMESPACE}' message-id='1'>{operation}</rpc>").into_bytes()
}

fn edit_with(content: &[u8]) -> Vec<u8> {
    let content = String::from_utf8_lossy(content);
    rpc_with(&format!(
        "<edit-config><target><running/></target><config><c xmlns='urn:m' \
         xmlns:nc='{BASE_NAMESPACE}' xmlns:y='urn:ietf:params:xml:ns:yang:1'>{content}</c>\
         </config></edit-config>"
    ))
}

#[test]
#[ignore = "slow"]
fn netconf_messages() {
    let edits = EDITS.map(Vec::from);
    let messages = edits.iter().map(|edit| edit_with(edit)).chain(OPERATIONS.map(rpc_with));
    let corpus = messages.chain(edits.clone()).collect();

    // Few damaged messages reach the validation, so some inputs are only the data of an edit.
    let agent = Agent::new();
    let check = |input: &[u8], _: &mut Chance| {
        if input.starts_with(b"<rpc") { agent.check(input) } else { agent.check(&edit_with(input)) }
    };
    let name = "netconf_messages";
    run(&FuzzTarget { name, corpus, tokens: &MESSAGE_TOKENS, cpu_ms_max: 5_000, check: &check });
}

#[test]
#[ignore = "slow"]
fn xpath_filters() {
    let agent = Agent::new();
    let check = |input: &[u8], _: &mut Chance| {
        let Ok(select) = std::str::from_utf8(input) else { return false };
        let mut get = Vec::new();
        let mut writer = Writer::new(&mut get);
        writer.start("get").start("filter").declare("m", "urn:m");
        writer.attribute("type", "xpath").attribute("select", select).end("filter").end("get");
        agent.check(&rpc_with(&String::from_utf8_lossy(&get)))
    };

    let (name, corpus) = ("xpath_filters", FILTERS.map(Vec::from).to_vec());
    run(&FuzzTarget { name, corpus, tokens: &FILTER_TOKENS, cpu_ms_max: 5_000, check: &check });
}
