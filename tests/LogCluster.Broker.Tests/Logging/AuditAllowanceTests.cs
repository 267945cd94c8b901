using LogCluster.Broker.Tests.Support;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;
using LogCluster.Node.Authentication;
using LogCluster.Node.Authorization;
using LogCluster.Node.Logging;
using LogCluster.Node.Settings;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;

namespace LogCluster.Broker.Tests.Logging;

/// <summary>Somebody makes noise, in order to hide what comes next.</summary>
public sealed class AuditAllowanceTests
{
    private readonly FakeTimeProvider _time = new();
    private readonly List<LogEntry> _log = [];

    private ILogger OpenLog() => new NodeLogging(new CollectedLog(1, _log), new LogLevels(), _time).Of(LogArea.Audit);

    private void AssertLogged(string text) => Assert.Single(_log, line => line.Message.Contains(text, StringComparison.Ordinal));

    private NodeAuthentication OpenAuthentication()
    {
        var config = NodeConfig.Of(
            ("listeners", "SASL_PLAINTEXT://:1"),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("sasl.jaas.config", "org.apache.kafka.common.security.plain.PlainLoginModule required user_admin=right;"),
            ("connection.failed.authentication.delay.ms", "0")
        );
        var node = new NodeAuthentication(config, _time, OpenLog(), meter: null);
        node.Open(NodeSettings.From(config, "/"));
        return node;
    }

    [Fact]
    public async Task Guesses_at_unknown_names_lock_out_no_HTTP_user()
    {
        var node = OpenAuthentication();
        var guesses = Enumerable.Range(0, 60).Select(i => LogInAsync($"stranger{i}")).ToList();
        Assert.Equal(LoginOutcome.Withheld, await guesses[^1]);
        Assert.Equal(LoginOutcome.Admitted, await LogInAsync("admin"));

        Task<LoginOutcome> LogInAsync(string user) => node.LogInOverHttpAsync(new("10.0.0.1", 7), user, "right", default);
    }

    [Fact]
    public async Task No_noise_hides_the_guesses_at_a_user()
    {
        var node = OpenAuthentication();
        for (var i = 0; i < 20_000; i++)
            node.ReportRefusal("SSL", new($"10.0.0.{i % 250}", i), $"The certificate CN={i} is not trusted.");
        var guesses = Enumerable.Range(0, 2_000).Select(i => LogInAsync("10.0.0.1", $"{i}")).ToList();
        await Wait.UntilAsync(() => guesses.Count(guess => !guess.IsCompleted) == 10);
        Assert.Equal(LoginOutcome.Withheld, await LogInAsync("10.0.0.1", "right"));
        Assert.Equal(LoginOutcome.Admitted, await LogInAsync("10.0.0.2", "right"));
        _time.Advance(TimeSpan.FromSeconds(5));
        await Task.WhenAll(guesses);
        _time.Advance(TimeSpan.FromMinutes(1));
        AssertLogged("10.0.0.1:7 on the listener HTTP: The password of admin is wrong.");
        AssertLogged("1999 more authentication failures from User:admin");
        Assert.InRange(_log.Count, 1_000, 1_200);

        Task<LoginOutcome> LogInAsync(string host, string password) => node.LogInOverHttpAsync(new(host, 7), "admin", password, default);
    }

    [Fact]
    public void The_denials_of_one_user_hide_none_of_another()
    {
        var audit = new AuditLog(OpenLog(), _time, denials: null);
        for (var i = 0; i < 5_000; i++)
            Deny("noisy", $"t{i}");
        Deny("quiet", "salaries");
        _time.Advance(TimeSpan.FromMinutes(1));
        Deny("noisy", "later");
        AssertLogged("topic/salaries");
        AssertLogged("4900 more denials of User:noisy");
        AssertLogged("topic/later");
        Assert.Equal(103, _log.Count);

        void Deny(string user, string topic) =>
            audit.Denied(new(Principal.User(user), "10.0.0.1"), "Fetch", AclOperation.Read, Resource.Topic(topic), default);
    }
}
