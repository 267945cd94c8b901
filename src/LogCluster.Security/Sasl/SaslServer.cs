using LogCluster.Core.Security;
using LogCluster.Security.Settings;

namespace LogCluster.Security.Sasl;

/// <summary>The mechanisms of one listener. Thread-safe.</summary>
public sealed class SaslServer
{
    private const string Key = "sasl.enabled.mechanisms";

    private readonly List<ScramServer> _scram = [];
    private PlainServer? _plain;

    /// <summary>Throws <see cref="InvalidDataException"/> with one plain sentence.</summary>
    public SaslServer(SecuritySettings settings, IScramAccounts accounts, TimeProvider time)
    {
        OpenSsl.Require();
        Offers = [.. settings.List(Key).DefaultIfEmpty("nothing").Select(name => Add(name, settings.OfMechanism(name), accounts, time))];
    }

    internal IReadOnlyList<SaslOffer> Offers { get; }

    /// <summary>Whether a user of PLAIN or SCRAM has this password.</summary>
    public async Task<bool> AcceptsAsync(string user, string password) =>
        _plain?.Accepts(user, password) == true
        || (await Task.WhenAll(_scram.Select(scram => scram.AcceptsAsync(user, password)))).Contains(true);

    private SaslOffer Add(string name, SecuritySettings settings, IScramAccounts accounts, TimeProvider time)
    {
        settings.RefuseJavaClasses();
        var sessionMax = settings.Milliseconds("connections.max.reauth.ms");
        switch (name)
        {
            case SaslNames.OAuthBearer:
                return new(name, new OAuthServer(settings, time).RespondAsync, sessionMax);
            case SaslNames.Plain:
                _plain = new PlainServer(settings);
                return new(name, _plain.RespondAsync, sessionMax);
            default:
                _scram.Add(new ScramServer(ScramMechanism.Find(name) ?? throw SaslNames.Unsupported(Key, name), accounts));
                return new(name, _scram[^1].RespondAsync, sessionMax);
        }
    }
}

/// <param name="SessionMax">Zero or less for no limit.</param>
internal sealed record SaslOffer(string Name, SaslResponder First, TimeSpan SessionMax);
