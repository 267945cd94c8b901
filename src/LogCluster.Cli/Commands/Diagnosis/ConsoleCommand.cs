using System.CommandLine;
using System.Net;
using System.Security.Cryptography;
using System.Text;
using LogCluster.Admin.Connections;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Networking;
using LogCluster.WebConsole;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.Cli.Commands.Diagnosis;

/// <summary><c>logctl console</c>: serves the web console on loopback, with the identity of this command.</summary>
internal static class ConsoleCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var port = new Option<int>("--port") { Description = "The port on this machine. Default: a free one.", HelpName = "PORT" };
        return new LogctlCommand(
            "console",
            "Serves the web console on this machine until Ctrl-C, also for Apache Kafka.",
            "logctl console",
            "logctl console --port 8080"
        )
        {
            port,
        }.WithAction(common, async context =>
        {
            if (context.Get(port) is < 0 or > ushort.MaxValue)
                throw new WrongCommandLineException("--port must be between 1 and 65535.");
            var brokers = (await context.Cluster.DescribeAsync([])).Brokers.Values.Select(broker => broker.Address);
            var login = new TokenLogin(
                CommandContext.AccessTo(
                    context.Target with
                    {
                        Addresses = [.. context.Cluster.Addresses.Union(brokers)],
                    },
                    context.Cluster.Timeout
                )
            );
            await using var server = new ConsoleServer(new(IPAddress.Loopback, context.Get(port)), login, hosts: []);
            var boundPort = await server.StartAsync();
            await context.Output.WriteLineAsync($"The console is at http://127.0.0.1:{boundPort}/#{login.Token}");
            await context.Output.FlushAsync(CancellationToken.None);
            await Task.Delay(Timeout.Infinite, context.Cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        });
    }

    /// <summary>Other users of this machine reach loopback, too, and must not borrow this identity.</summary>
    private sealed class TokenLogin(ClusterAccess access) : IConsoleLogin
    {
        public string Token { get; } = $"{Guid.NewGuid():N}";

        public LoginKind Kind => LoginKind.Token;

        public Task<ClusterAccess?> LogInAsync(string user, string password, PeerAddress browser, CancellationToken aborted) =>
            Task.FromResult(
                CryptographicOperations.FixedTimeEquals(Encoding.UTF8.GetBytes(password), Encoding.UTF8.GetBytes(Token)) ? access : null
            );

        public void OnFailure(Exception failure) => CommandContext.Errors.WriteLine(SafeText.Escape($"{failure}", keepsLines: true));
    }
}
