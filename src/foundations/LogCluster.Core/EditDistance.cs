namespace LogCluster.Core;

/// <summary>Measures the similarity of two words, to suggest corrections for typos.</summary>
public static class EditDistance
{
    /// <summary>The number of letters to insert, delete, replace, or swap with a neighbour (optimal string alignment).</summary>
    public static int Between(string typed, string word)
    {
        var rows = new int[typed.Length + 1, word.Length + 1];
        for (var i = 0; i <= typed.Length; i++)
            rows[i, 0] = i;
        for (var j = 0; j <= word.Length; j++)
            rows[0, j] = j;
        for (var i = 1; i <= typed.Length; i++)
        {
            for (var j = 1; j <= word.Length; j++)
            {
                var replaced = rows[i - 1, j - 1] + (typed[i - 1] == word[j - 1] ? 0 : 1);
                rows[i, j] = Math.Min(replaced, Math.Min(rows[i - 1, j], rows[i, j - 1]) + 1);
                if (i > 1 && j > 1 && typed[i - 1] == word[j - 2] && typed[i - 2] == word[j - 1])
                    rows[i, j] = Math.Min(rows[i, j], rows[i - 2, j - 2] + 1);
            }
        }

        return rows[typed.Length, word.Length];
    }
}
