// Edits and makes a confirmed commit with JSch and its default algorithms. Prints the type of the
// host key. Arguments: PORT USER PASSWORD

import com.jcraft.jsch.ChannelSubsystem;
import com.jcraft.jsch.JSch;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.PrintStream;
import java.util.Scanner;

class WithJsch {
    static final String BASE = " xmlns='urn:ietf:params:xml:ns:netconf:base:1.0'";
    static final int PATIENCE_MS = 60_000;

    public static void main(String[] arguments) {
        try {
            connect(Integer.parseInt(arguments[0]), arguments[1], arguments[2]);
            System.exit(0);
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    static void connect(int port, String user, String password) throws Exception {
        var session = new JSch().getSession(user, "127.0.0.1", port);
        session.setPassword(password);
        session.setConfig("StrictHostKeyChecking", "no");
        session.connect(PATIENCE_MS);
        System.out.println(session.getHostKey().getType());
        var channel = (ChannelSubsystem) session.openChannel("subsystem");
        channel.setSubsystem("netconf");
        var input = channel.getInputStream();
        channel.connect(PATIENCE_MS);
        commit("jsch", input, channel.getOutputStream());
    }

    static void commit(String name, InputStream input, OutputStream output) throws Exception {
        var replies = new Scanner(input).useDelimiter("]]>]]>");
        var requests = new PrintStream(output, true);
        requests.print("<hello" + BASE + "><capabilities><capability>urn:ietf:params:netconf:base:1.0"
            + "</capability></capabilities></hello>]]>]]>");
        replies.next();
        var edit = "<edit-config><target><candidate/></target><config><server xmlns='urn:quorate:test'><name>"
            + name + "</name></server></config></edit-config>";
        for (var request : new String[] {edit, "<commit><confirmed/></commit>", "<commit/>"}) {
            requests.print("<rpc message-id='1'" + BASE + ">" + request + "</rpc>]]>]]>");
            var reply = replies.next();
            if (!reply.contains("<ok/>")) {
                throw new Exception(reply);
            }
        }
    }
}
