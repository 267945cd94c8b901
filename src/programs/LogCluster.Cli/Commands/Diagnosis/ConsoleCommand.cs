using System.CommandLine;
using System.Reflection;
using System.Security.Cryptography;
using System.Text;
using LogCluster.Admin.Connections;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Core.Security;
using LogCluster.Http;
using LogCluster.Networking;
using LogCluster.WebConsole;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.Cli.Commands.Diagnosis;

/// <summary><c>logctl console</c>: serves the web console on loopback, using this command's credentials for the cluster.</summary>
internal static class ConsoleCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var port = Parameter.WithValue<int>("--port", "PORT", "Local port. Default: any free port.");
        var readOnly = new Option<bool>("--read-only") { Description = "Reject all changes." };
        return new LogctlCommand(
            "console",
            "Serve the web console locally. It runs until Ctrl-C, and also works with Apache Kafka.",
            "logctl console",
            "logctl console --port 8080"
        )
        {
            port,
            readOnly,
        }.WithAction(common, async context =>
        {
            if (context.Get(port) is < 0 or > ushort.MaxValue)
                throw new WrongCommandLineException("--port must be between 1 and 65535.");
            var cluster = await context.Cluster.DescribeAsync([]);
            var version = typeof(ConsoleCommand).Assembly.GetCustomAttribute<AssemblyInformationalVersionAttribute>()?.InformationalVersion;
            var settings = new ConsoleSettings(
                context.Get(common.Context) ?? ConsoleSettings.NameFor(cluster.ClusterId),
                $"logctl {version}",
                context.Get(readOnly),
                Hosts: []
            );
            var brokers = cluster.Brokers.Values.Select(broker => broker.Address);
            var login = new TokenLogin(
                CommandContext.AccessTo(
                    context.Target with
                    {
                        Addresses = [.. context.Cluster.Addresses.Union(brokers)],
                    },
                    context.Cluster.Timeout
                ) with
                {
                    // The advertised addresses may lead to another cluster.
                    ClusterId = cluster.ClusterId,
                }
            );
            await using var server = new ConsoleServer(new(new("127.0.0.1", context.Get(port)), login), login, settings);
            var boundPort = await server.StartAsync();
            await context.Output.WriteLineAsync($"The console is at http://127.0.0.1:{boundPort}/#{login.Token}");
            await context.Output.FlushAsync(CancellationToken.None);
            await Task.Delay(Timeout.Infinite, context.Cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        });
    }

    /// <summary>
    /// Authenticates console users with a random token, because other users of this machine can also connect to loopback.
    /// </summary>
    private sealed class TokenLogin(ClusterAccess access) : IHttpLogin, IConsoleAccess
    {
        public string Token { get; } = $"{Guid.NewGuid():N}";

        public LoginKind Kind => LoginKind.Token;

        public bool HasUsers => true;

        public Task<LoginOutcome> AuthenticateAsync(PeerAddress peer, string user, string password, CancellationToken aborted) =>
            Task.FromResult(
                CryptographicOperations.FixedTimeEquals(Encoding.UTF8.GetBytes(password), Encoding.UTF8.GetBytes(Token))
                    ? LoginOutcome.Admitted
                    : LoginOutcome.Refused
            );

        public Task<ClusterAccess> OpenAsync(Caller caller, string password) => Task.FromResult(access);

        public void OnFailure(Exception failure) => CommandContext.Errors.WriteLine(SafeText.Escape($"{failure}", keepsLines: true));
    }
}
