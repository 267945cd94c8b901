using System.Buffers.Text;
using System.Globalization;
using System.Text.RegularExpressions;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Node.Settings;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Security.Sasl;

namespace LogCluster.Node.Authentication;

/// <summary>Parses the initial SCRAM users of a new cluster, which use the <c>--add-scram</c> syntax (KIP-900).</summary>
public static partial class InitialUsers
{
    public const string Key = "logcluster.initial.scram.users";

    /// <summary>
    /// Parses the initial users and returns their credential records. Invalid text throws <see cref="BrokerConfigurationException"/> with a
    /// one-sentence message that never quotes the text.
    /// </summary>
    /// <param name="text">Entries, separated by semicolons, commas or white space.</param>
    public static List<IMetadataRecord> Parse(string? text, string source)
    {
        if (string.IsNullOrEmpty(text))
            return [];
        OpenSsl.Require();
        var entries = Entry().Matches(text);
        var records = entries.Select(TryRead).OfType<IMetadataRecord>().ToList();
        if (records.Count == entries.Count && entries.Sum(entry => entry.Length) == text.Length)
            return records;
        throw new BrokerConfigurationException(
            $"{source} requires SCRAM-SHA-256=[name=NAME,password=PASSWORD] or the same with SCRAM-SHA-512; it may have iterations "
                + "from 4096 to 16384, and salt and saltedpassword in Base64 instead of the password."
        );
    }

    private static UserScramCredentialRecord? TryRead(Match entry)
    {
        var values = new SortedDictionary<string, string>(StringComparer.Ordinal);
        foreach (var (key, value) in entry.Groups["key"].Captures.Zip(entry.Groups["value"].Captures))
            values[key.Value] = value.Value;
        var mechanism = ScramMechanism.Find(entry.Groups["mechanism"].Value)!;
        if (!values.TryGetValue("name", out var name) || CredentialOf(mechanism, values) is not { } credential)
            return null;
        return CredentialsImage.RecordOf(name, mechanism.Code, credential);
    }

    private static ScramCredential? CredentialOf(ScramMechanism mechanism, SortedDictionary<string, string> values)
    {
        if (
            !int.TryParse(values.GetValueOrDefault("iterations", "4096"), CultureInfo.InvariantCulture, out var count)
            || count is < ScramCredential.IterationsMin or > ScramCredential.IterationsMax
        )
            return null;
        return (values.GetValueOrDefault("password"), Bytes("salt"), Bytes("saltedpassword")) switch
        {
            ({ } password, null, null) => ScramServer.CredentialOf(mechanism, password, count),
            ({ } password, { } salt, null) => ScramCredential.Of(mechanism, mechanism.SaltPassword(password, salt, count), salt, count),
            (null, { } salt, { } salted) => ScramCredential.Of(mechanism, salted, salt, count),
            _ => null,
        };

        byte[]? Bytes(string key) => values.TryGetValue(key, out var text) && Base64.IsValid(text) ? Convert.FromBase64String(text) : null;
    }

    [GeneratedRegex(
        """
            \G (?<mechanism>SCRAM-SHA-(256|512)) = \[
            (?> \s* (?<key>name|password|iterations|saltedpassword|salt) = ("(?<value>[^"]+)" | (?<value>[^",\]][^,\]]*)) ,? )+
            \] [;,\s]*
            """,
        RegexOptions.IgnorePatternWhitespace | RegexOptions.ExplicitCapture
    )]
    private static partial Regex Entry();
}
