using System.CommandLine;
using LogCluster.Cli.Output;
using LogCluster.Security.Sasl;

namespace LogCluster.Cli.Commands.Common;

/// <summary>
/// The options for authenticating with a user name and password. They override any credentials in a client properties file.
/// </summary>
internal sealed class LoginOptions
{
    private const string UserVariable = "LOGCLUSTER_USER";
    private const string PasswordVariable = "LOGCLUSTER_PASSWORD";
    private const string MechanismVariable = "LOGCLUSTER_SASL_MECHANISM";

    private readonly Option<string?> _user = Parameter.WithValue<string?>(
        "--user",
        "NAME",
        $"Authenticate as this user. Default: {UserVariable}.",
        "-u"
    );
    private readonly Option<string?> _passwordFile = Parameter.WithValue<string?>(
        "--password-file",
        "FILE",
        $"Read the password from this file; - is stdin. Default: {PasswordVariable}, then a prompt."
    );
    private readonly Option<string?> _mechanism = Parameter.WithValue<string?>(
        "--sasl-mechanism",
        "NAME",
        $"SCRAM-SHA-512, SCRAM-SHA-256 or PLAIN. Default: {MechanismVariable}, then SCRAM-SHA-512."
    );

    /// <summary>The cached credentials, because nested commands cannot repeat a prompt or reread stdin.</summary>
    private SaslLogin? _login;

    public void AddTo(Command root)
    {
        foreach (var option in (Option[])[_user, _passwordFile, _mechanism])
        {
            option.Recursive = true;
            root.Options.Add(option);
        }
    }

    /// <summary>Returns the credentials; null if no user is named.</summary>
    /// <param name="mayPrompt">Whether to allow a password prompt; false during shell completion.</param>
    public SaslLogin? Read(ParseResult parsed, bool mayPrompt)
    {
        if (_login is not null)
            return _login;
        if ((parsed.GetValue(_user) ?? Variable(UserVariable)) is not { } user)
            return (parsed.GetValue(_passwordFile) ?? parsed.GetValue(_mechanism)) is null
                ? null
                : throw new WrongCommandLineException("--password-file and --sasl-mechanism require --user.");
        var mechanism = (parsed.GetValue(_mechanism) ?? Variable(MechanismVariable) ?? "SCRAM-SHA-512").ToUpperInvariant();
        if (mechanism is not ("SCRAM-SHA-512" or "SCRAM-SHA-256" or "PLAIN"))
            throw new WrongCommandLineException($"--sasl-mechanism {mechanism}: use SCRAM-SHA-512, SCRAM-SHA-256 or PLAIN.");
        var password =
            parsed.GetValue(_passwordFile) is { } path && (mayPrompt || path != "-")
                ? NewPassword.ReadFile(path)
                : Variable(PasswordVariable);
        password ??=
            mayPrompt && !Console.IsInputRedirected
                ? NewPassword.ReadHidden($"Password for {user}: ")
                : throw new WrongCommandLineException(
                    $"--user names the user that logctl authenticates as. Provide its password with --password-file or {PasswordVariable}."
                );
        return _login = new(mechanism, user, password);
    }

    private static string? Variable(string name) => Environment.GetEnvironmentVariable(name) is { Length: > 0 } value ? value : null;
}
