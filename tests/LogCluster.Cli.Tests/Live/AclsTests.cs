using System.Net;
using LogCluster.Cli.Tests.Support;
using LogCluster.Rules;

namespace LogCluster.Cli.Tests.Live;

/// <summary><c>logctl acls</c>, and what its rules do to other commands and to the node's pages.</summary>
public sealed class AclsTests
{
    [Fact]
    public async Task A_rule_hides_a_topic_and_a_group_from_commands_and_pages()
    {
        var address = $"127.0.0.1:{Ports.Free()}";
        await using var broker = await BrokerProcess.StartAsync(
            $"authorizer.class.name={AccessPolicy.ClassName}",
            "allow.everyone.if.no.acl.found=true",
            "super.users=User:root",
            $"logcluster.http.listener={address}"
        );
        using var http = new HttpClient { BaseAddress = new Uri($"http://{address}") };
        var logctl = new Logctl(broker.Bootstrap);
        (await logctl.RunAsync("topics create salaries")).Succeeded();
        (await logctl.RunAsync("produce salaries", "1")).Succeeded();
        await logctl.LinesAsync("offsets commit payroll --offset salaries:0=1 --execute");
        await logctl.LinesAsync("exchanges create copier --config exchange.source=salaries:0-0");
        (await logctl.RunAsync("offsets commit payroll --offset salaries:0=0 --execute")).Succeeded();
        foreach (var page in new[] { "/metrics", "/log", "/groups/payroll/lag" })
            Assert.Contains("salaries", await http.GetStringAsync(page), StringComparison.Ordinal);

        (await logctl.RunAsync("acls add alice read,write topic/sal*")).Succeeded();
        (await logctl.RunAsync("acls delete alice write topic/sal* --execute")).Succeeded();
        (await logctl.RunAsync("acls delete alice read topic/salaries --execute")).Failed(1, "There is no ACL");
        (await logctl.RunAsync("acls add alice eat topic/salaries")).Failed(2, "eat is not a known operation");
        Assert.Equal(
            "User:alice,allow,read,topic/sal*,prefixed,*",
            (await logctl.RunAsync("acls list topic/salaries -o csv")).Succeeded().Lines[1..].Single()
        );
        Assert.Contains(
            "allow User:alice read topic/sal*",
            (await logctl.RunAsync("acls check alice describe topic/salaries")).Succeeded().Output,
            StringComparison.Ordinal
        );
        (await logctl.RunAsync("acls check alice write topic/salaries")).EndedWith(1);
        (await logctl.RunAsync("acls check root write topic/salaries")).Succeeded();
        (await logctl.RunAsync("produce salaries", "2")).Failed(1, "your user lacks the required");
        (await logctl.RunAsync("exchanges create leak --config exchange.source=salaries:0-1")).Failed(1, "TOPIC_AUTHORIZATION_FAILED");
        (await logctl.RunAsync("config alter topic/copier --set exchange.bindings=mine")).Failed(1, "TOPIC_AUTHORIZATION_FAILED");
        (await logctl.RunAsync("offsets undo payroll")).Failed(1, "topics that you may not describe");
        Assert.DoesNotContain("salaries", await http.GetStringAsync("/groups/payroll/lag"), StringComparison.Ordinal);
        Assert.Equal(HttpStatusCode.Forbidden, (await http.GetAsync("/log")).StatusCode);

        (await logctl.RunAsync("acls add alice read group/payroll")).Succeeded();
        // The cluster still lists that group, which must not fail the plan of a deletion.
        await logctl.LinesAsync("topics create spare");
        var plan = (await logctl.RunAsync("topics delete spare")).Succeeded();
        Assert.Contains("1 group could not be checked", plan.Errors, StringComparison.Ordinal);
        (await logctl.RunAsync("acls add alice all cluster")).Succeeded();
        (await logctl.RunAsync("acls list")).Failed(1, "your user lacks the required");
        (await logctl.RunAsync("quorum describe")).Failed(1, "your user lacks the required");
        (await logctl.RunAsync("topics create own")).Succeeded();
        Assert.Equal(HttpStatusCode.Forbidden, (await http.GetAsync("/groups/payroll/lag")).StatusCode);
        foreach (var page in new[] { "/metrics", "/groups", "/health/ready", "/health/safe-to-stop" })
            Assert.DoesNotMatch("salaries|payroll", await http.GetStringAsync(page));
    }
}
